package patroni_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/internal/patroni/probe"
	"github.com/pgrun/pgrun/roles/internal/procedure/attach"
	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func registry() runner.Registry {
	return runner.Registry{
		{Name: "cluster", New: withoutBackups},
		{Name: "etcd", Group: "etcd", New: etcd.New, Reads: []string{"pki"}},
		{Name: "postgres", Group: "postgres", New: postgres.New, Reads: []string{"cluster"}},
		{Name: "patroni", Group: "postgres", New: withPasswords, Extend: attach.Patroni,
			Reads: []string{"cluster", "pki", "postgres"}},
		{Name: "pki", New: pki.New},
	}
}

func withoutBackups() runner.Role {
	r, _ := cluster.New().(*cluster.Role)
	r.RequireBackups = false
	return r
}

func withPasswords() runner.Role {
	r := patroni.New().(*patroni.Role)
	r.SuperuserPassword = config.NewSecret("super: 'secret'")
	r.ReplicationPassword = config.NewSecret("repl # secret")
	r.RewindPassword = config.NewSecret(`rewind "secret"`)
	r.RestapiPassword = config.NewSecret("rest-secret")
	return r
}

func threeMembers(sections map[string]string) roletest.Cluster {
	c := roletest.Cluster{Name: "orders", Registry: registry()}
	for i, name := range []string{"db1", "db2", "db3"} {
		c.Hosts = append(c.Hosts, roletest.Host{
			Name: name, Address: []string{"10.0.0.11", "10.0.0.12", "10.0.0.13"}[i],
			Groups: []string{"etcd", "postgres"}, Sections: sections,
		})
	}
	c.Hosts = append(c.Hosts, roletest.Host{Name: "lb1", Address: "10.0.0.21", Groups: []string{"balancers"}, Sections: sections})
	return c
}

func TestValidate(t *testing.T) {
	for _, c := range []struct{ name, section, want string }{
		{"defaults", "", ""},
		{"modes as booleans", "{synchronous_mode: true, watchdog: false}", ""},
		{"physical slots", "slots: {barman: {type: physical}, other: {}, old: {state: absent}}", ""},
		{"slot's name", "slots: {My-Slot: {}}", `problem: slots: "My-Slot" is not a valid slot name`},
		{"member's slot", "slots: {db2: {}}", "problem: slots.db2: is the slot of a member"},
		{"slot's database", "slots: {cdc: {type: logical}}", "problem: slots.cdc: a logical slot needs a database"},
		{"wal_level", "slots: {cdc: {database: app}}", "problem: slots.cdc: a logical slot needs wal_level: logical"},
		{"preset", "rto: quick", `problem: rto: "quick" is not a preset`},
		{"rule", "ttl: 20", "problem: ttl: loop_wait + 2 * retry_timeout = 5 + 2 * 10 = 25 s does not fit into ttl = 20 s"},
		{"mode", "synchronous_mode: strict", `problem: synchronous_mode: "strict" is not a mode`},
		{"strict without mode", "{synchronous_mode: off, synchronous_mode_strict: true}",
			"problem: synchronous_mode_strict: has no effect"},
		{"strict by default", "synchronous_mode_strict: true", ""},
		{"too many standbys", "{synchronous_mode: on, synchronous_node_count: 3}",
			"problem: synchronous_node_count: 3 synchronous replicas are required, but the cluster has 2"},
		{"strict with all", "{synchronous_mode: on, synchronous_mode_strict: true, synchronous_node_count: 2}",
			"warning: synchronous_mode_strict: the loss of any replica stops all commits"},
		{"port", "rest_port: 5432", "problem: rest_port: 5432 is the port of PostgreSQL (postgres.port) on this host too"},
		{"tag", "tags: {replicatefrom: db9}", `problem: tags.replicatefrom: "db9" is not a host`},
		{"own tag", "tags: {custom: {nosync: a}}", "problem: tags.custom.nosync: is one of Patroni's own tags"},
	} {
		lines := threeMembers(map[string]string{"patroni": c.section}).Validate(t, "db1", "patroni").Lines()
		got := strings.Join(lines, "\n")
		if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) || len(lines) > 1 {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
	if got := threeMembers(map[string]string{"patroni": "rto: quick"}).Validate(t, "lb1",
		"patroni").Lines(); len(got) != 0 {
		t.Errorf("a balancer reports %q", got)
	}
}

func TestMissingPasswordsAreNamed(t *testing.T) {
	c := threeMembers(nil)
	c.Registry[3].New = patroni.New
	var keys []string
	for _, line := range c.Validate(t, "db1", "patroni").Lines() {
		keys = append(keys, strings.Split(line, ": ")[1])
		if !strings.Contains(line, "openssl rand") {
			t.Errorf("does not say how to make one: %s", line)
		}
	}
	if want := []string{"superuser_password", "replication_password", "rewind_password", "restapi_password"}; !slices.Equal(keys, want) {
		t.Errorf("got %q, want %q", keys, want)
	}
}

func TestNoEtcd(t *testing.T) {
	c := threeMembers(nil)
	for i := range c.Hosts {
		c.Hosts[i].Groups = slices.DeleteFunc(c.Hosts[i].Groups, func(g string) bool { return g == "etcd" })
	}
	got := strings.Join(c.Validate(t, "db1", "patroni").Lines(), "\n")
	if !strings.Contains(got, "orders has no host in the group etcd") || !strings.Contains(got, "cannot share etcd") {
		t.Errorf("got %q", got)
	}
}

func TestOnlyAForeignSourceExcusesAShortReplicationPassword(t *testing.T) {
	for source, want := range map[string]string{"postgresql://10.0.0.5": "warning", "paris": "problem", "": "problem"} {
		v, problems := threeMembers(map[string]string{"cluster": `standby_of: "` + source + `"`}).View(t, "db1", "patroni")
		withPasswords().(*patroni.Role).ValidateSecrets(v)
		got := strings.Join(problems.Lines(), "\n")
		if !strings.Contains(got, want+": replication_password") || !strings.Contains(got, "problem: rewind_password") {
			t.Errorf("standby_of %q: %s", source, got)
		}
		(&patroni.Role{ReplicationPassword: config.NewSecret("1234567")}).ValidateSecrets(v)
		last := problems.Lines()[len(problems.Lines())-1]
		if !strings.HasPrefix(last, "problem: replication") || strings.Contains(last, "the source") != (want == "warning") {
			t.Errorf("standby_of %q, 7 characters: %s", source, last)
		}
	}
}

func TestPublish(t *testing.T) {
	view, _ := threeMembers(map[string]string{"patroni": "{rto: fast, synchronous_mode: on}",
		"postgres": "port: 5433"}).View(t, "lb1", "patroni")
	for _, p := range view.Peers() {
		got, ok := rest.PublishedBy(p)
		if ok != p.In("postgres") {
			t.Errorf("%s publishes %+v, %v", p.Name, got, ok)
		}
		got.Shared = rest.Shared{}
		want := rest.Published{
			REST: runner.HTTP(p.Address, 8008), PostgresPort: 5433, RTO: "fast",
			Synchronous: "on", DataDir: "/var/lib/postgresql", Failover: 35 * time.Second,
		}
		if ok && got != want {
			t.Errorf("%s publishes %+v", p.Name, got)
		}
	}
}

// Cluster-wide settings must not depend on which host is the leader.
func TestMembersThatDifferAreReported(t *testing.T) {
	for _, c := range []struct{ role, section, want string }{
		{"patroni", "ttl: 60", "problem: : the timing"},
		{"postgres", "parameters: {shared_buffers: 1GB}", "problem: : postgres.parameters differ from those of db1"},
		{"postgres", "roles: [{name: app}]", "problem: : postgres.roles"},
		{"postgres", "extensions: [pg_trgm]", "problem: : postgres.databases"},
		{"patroni", "{watchdog: off, tags: {nofailover: true}}", ""},
	} {
		cluster := threeMembers(nil)
		cluster.Hosts[1].Sections = map[string]string{c.role: c.section}
		lines := cluster.Validate(t, "db2", "patroni").Lines()
		if got := strings.Join(lines, "\n"); c.want == "" && got != "" || !strings.HasPrefix(got, c.want) || len(lines) > 1 {
			t.Errorf("%s: %q, want %q", c.section, got, c.want)
		}
		if lines := cluster.Validate(t, "db3", "patroni").Lines(); len(lines) > 0 {
			t.Errorf("%s: db3 reports %q", c.section, lines)
		}
	}
}

func TestWhereClientsWrite(t *testing.T) {
	c := threeMembers(nil)
	c.Registry = append(c.Registry, runner.Entry{Name: "haproxy", Group: "balancers", New: haproxy.New, Reads: []string{"cluster", "pki"}})
	view, _ := c.View(t, "db1", "patroni")
	if got, want := probe.Endpoints(view), []probe.Endpoint{{Name: "lb1", Hosts: "10.0.0.21", Ports: "5000"}}; !slices.Equal(got, want) {
		t.Errorf("behind a balancer: %v", got)
	}
	c.Hosts = c.Hosts[:3]
	view, _ = c.View(t, "db1", "patroni")
	if got, want := probe.Endpoints(view), []probe.Endpoint{{Name: "the members", Hosts: "10.0.0.11,10.0.0.12,10.0.0.13", Ports: "5432,5432,5432"}}; !slices.Equal(got, want) {
		t.Errorf("without one: %v", got)
	}
}
