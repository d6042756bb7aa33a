package patroni_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// newEtcdClient returns db1, whose Patroni is configured with these hosts of etcd. The members are db1, db2 and old.
func newEtcdClient(t *testing.T, hosts string) *machine {
	s, m := newStore(), newMachine(t, "db1")
	s.list("db1", "db2", "old")
	for i, member := range s.Members {
		member.ClientURLs = []string{fmt.Sprintf("http://10.0.0.1%d:2379", i+1)}
	}
	s.put(membersKey+"bogus", "{}", "")
	s.serve(m)
	m.Put("/etc/patroni/config.yml", "etcd3: {hosts: ["+hosts+"]}\n")
	m.serve("db1")
	return m
}

func TestRemovalIsCheckedFirst(t *testing.T) {
	const both, onlyOld = "'10.0.0.11:2379', '10.0.0.13:2379'", "'10.0.0.13:2379'"
	for _, c := range []struct{ host, etcd, recorded, want string }{
		{"db3", both, "[db1, db2, db3]", ""},
		{"db44", both, "[db1, db2, db3]", "orders has no host db44"},
		{"db4", both, "[db1, db2, db3, db4]", ""},
		{"db44", both, "", ""},
		{"bogus", both, "[db1]", ""},
		{"old", both, "[db1]", ""},
		{"old", onlyOld, "[db1]", "Patroni on db1 would lose etcd together with old"},
	} {
		m, in := newEtcdClient(t, c.etcd), threeMembers(nil)
		state := revision.State{Latest: revision.Origin{ID: "1"},
			Values: map[string]revision.Value{"groups.postgres": {Text: c.recorded}}}
		if err := revision.Write(t.Context(), m, "orders", revision.Record{State: state}); err != nil {
			t.Fatal(err)
		}
		in.Given = map[string]string{"host": c.host}
		target, _ := in.Target(t, "db1", "patroni", m, false)
		err := in.Action(t, "db1", "patroni", "check-removal").Do(t.Context(), target)
		isRefused := runner.IsRefused(err) && strings.Contains(err.Error(), c.want)
		if c.want == "" && err != nil || c.want != "" && !isRefused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestPatroniRestartsOnlyIfItMayLackEtcd(t *testing.T) {
	for _, c := range []struct {
		host    string
		started time.Duration // after its configuration was written
		isDue   bool
	}{{"old", -time.Hour, true}, {"old", time.Hour, false}, {"db3", -time.Hour, false}} {
		m, in := newEtcdClient(t, "'10.0.0.11:2379'"), threeMembers(nil)
		m.SetUnit(modules.Unit{Name: "patroni.service", ActiveState: "active", InvocationID: "1",
			Started: m.Now().Add(c.started)})
		in.Given = map[string]string{"host": c.host}
		why, err := in.Action(t, "db1", "patroni", "reread-etcd").Due(t.Context(), in.Observer(t, "db1", "patroni", m))
		if err != nil || (why != "") != c.isDue {
			t.Errorf("%+v: %q, %v", c, why, err)
		}
	}
}
