package patroni_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// Patroni ignores these changes on reload. At its next start it would be in another cluster: a replica moved to another
// namespace would become a second leader there.
func TestARunningMemberKeepsItsIdentity(t *testing.T) {
	for _, c := range []struct{ name, says, role, section string }{
		{"namespace", "patroni.namespace", "patroni", "namespace: /other"},
		{"major version", "cluster.postgres_version", "cluster", "postgres_version: 16"},
		{"folder", "postgres.data_dir", "postgres", "data_dir: /data"},
		{"port of the REST API", "patroni.rest_port is 8009", "patroni", "rest_port: 8009"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newMachine(t, "db1")
			apply(t, threeMembers(nil), "db2", m, false)
			before := m.Content("/etc/patroni/config.yml")
			_, err := threeMembers(map[string]string{c.role: c.section}).Apply(t, "db2", "patroni", m, false)
			if !runner.IsRefused(err) || !strings.Contains(err.Error(), c.says) {
				t.Errorf("not refused by %s: %v", c.says, err)
			}
			if m.Content("/etc/patroni/config.yml") != before {
				t.Error("the configuration was written")
			}
		})
	}
}

// A member that restarts with a different etcd would find no leader there, and become one.
func TestARunningMemberKeepsItsEtcd(t *testing.T) {
	for others, refused := range map[int]bool{1: false, 3: true} {
		m, c := newMachine(t, "db1"), threeMembers(nil)
		apply(t, c, "db1", m, false)
		for i := range others { // members of etcd move to hosts of their own
			name := fmt.Sprint("etcd", i+1)
			c.Hosts[i].Groups = slices.DeleteFunc(slices.Clone(c.Hosts[i].Groups), func(g string) bool { return g == "etcd" })
			c.Hosts = append(c.Hosts, roletest.Host{Name: name, Address: fmt.Sprint("10.0.0.9", i), Groups: []string{"etcd"}})
		}
		target, _ := c.Target(t, "db1", "patroni", m, false)
		err := c.Action(t, "db1", "patroni", "check").Do(t.Context(), target)
		if said := err != nil && strings.Contains(err.Error(), "none of them is left in the group etcd"); said != refused {
			t.Errorf("%d others: %v", others, err)
		}
	}
}

func TestDataIsNotLeftBehind(t *testing.T) {
	m := newMachine(t, "db1")
	apply(t, threeMembers(nil), "db2", m, false)
	m.SetUnit(modules.Unit{Name: "patroni.service", UnitFileState: "enabled"})
	m.Put("/var/lib/postgresql/17/orders/global/pg_control", "")
	moved := threeMembers(map[string]string{"postgres": "data_dir: /data"})
	_, err := moved.Apply(t, "db2", "patroni", m, false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "/var/lib/postgresql/17/orders") || !strings.Contains(err.Error(), "/data/17/orders") {
		t.Errorf("not refused with both folders: %v", err)
	}
	m.Delete("/var/lib/postgresql/17/orders/global/pg_control")
	m.Put("/data/17/orders/global/pg_control", "")
	m.Say("Database system identifier:           7400000000000000001\n", "/usr/lib/postgresql/17/bin/pg_controldata")
	m.Serve("POST", "http://10.0.0.11:2379/v3/kv/range", 200, `{"kvs":[{"value":"NzQwMDAwMDAwMDAwMDAwMDAwMQ=="}]}`)
	if _, err := moved.Apply(t, "db2", "patroni", m, false); err != nil {
		t.Errorf("refused after the data was moved: %v", err)
	}
}
