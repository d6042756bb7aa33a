package patroni_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const membersKey = "/service/orders/members/"

// Before a run changes anything, it compares Patroni's members with the inventory, and this host with its previous
// identity.
func TestMembersThatContradictTheInventory(t *testing.T) {
	registered := func(s *store, names ...string) {
		for _, name := range names {
			s.put(membersKey+name, `{"role":"replica","state":"running"}`, s.grant("30"))
		}
	}
	runs := func(m *machine) { m.SetUnit(modules.Unit{Name: "patroni.service", ActiveState: "active"}) }
	silence := func(m *machine) {
		runs(m)
		m.Handle("GET", "http://10.0.0.11:8008/*", func(modules.Request) (*modules.Response, error) {
			return nil, &neterr.NoAnswerError{}
		})
	}
	for name, c := range map[string]struct {
		arrange func(*store, *machine)
		given   string
		want    string // "" means no refusal
		skipped bool
	}{
		"first deployment":      {arrange: func(*store, *machine) {}},
		"as the inventory says": {arrange: func(s *store, _ *machine) { registered(s, "db1", "db2", "db3") }},
		"one is away":           {arrange: func(s *store, _ *machine) { registered(s, "db1", "db3") }},
		"a slow Patroni":        {arrange: func(s *store, m *machine) { registered(s, "db1", "db2"); silence(m) }},
		"a hung Patroni": {arrange: func(s *store, m *machine) { registered(s, "db2"); silence(m) },
			want: "sudo systemctl restart patroni"},
		"an extra member": {arrange: func(s *store, _ *machine) { registered(s, "db1", "db2", "db3", "db4") },
			want: "db4 is a member of the cluster, but the inventory does not have it"},
		"a key that no lease ends": {arrange: func(s *store, _ *machine) { s.put(membersKey+"db4", "", "") }, want: "`pgrun remove-node.yml -e host=db4`"},
		"an odd name": {arrange: func(s *store, _ *machine) { registered(s, "x`; reboot") },
			want: "\"x`; reboot\" is a member of the cluster, but the inventory does not have it: " +
				"It is not in the group postgres. It " +
				"can become the leader, but no balancer would route to it: add it back to the inventory; " +
				"or, to remove it from the " +
				"cluster, run `pgrun remove-node.yml -e host=" +
				naming.Handle("x`; reboot") + "`"},
		"an odd name that is being removed": {arrange: func(s *store, _ *machine) { registered(s, "x`; reboot") }, given: naming.Handle("x`; reboot")},
		"very many": {arrange: func(s *store, _ *machine) {
			for i := range 1000 {
				registered(s, fmt.Sprintf("x%d", i))
			}
		}, want: "there are 995 more"},
		"one that is being removed": {arrange: func(s *store, _ *machine) { registered(s, "db4") }, given: "db4"},
		"another cluster's":         {arrange: func(s *store, _ *machine) { s.put("/service/orders2/members/db9", "", "") }},
		"no etcd yet":               {arrange: func(_ *store, m *machine) { noEtcd(m) }, skipped: true},
		"no etcd, Patroni runs":     {arrange: func(_ *store, m *machine) { noEtcd(m); runs(m) }, skipped: true},
		"etcd after a while": {arrange: func(s *store, m *machine) {
			noEtcd(m)
			runs(m)
			registered(s, "db4")
			time.AfterFunc(5*time.Second, func() { s.serve(m) })
		}, want: "db4 is a member"},
		"another major version": {arrange: func(_ *store,
			m *machine) {
			m.Put("/var/lib/postgresql/16/orders/global/pg_control", "x")
		}, want: "cluster.postgres_version is 17, but this host's data in /var/lib/postgresql/16/orders is from " +
			"PostgreSQL 16"},
		"both major versions": {arrange: func(_ *store, m *machine) {
			m.Put("/var/lib/postgresql/16/orders/global/pg_control", "x")
			m.Put("/var/lib/postgresql/17/orders/global/pg_control", "x")
		}},
		"another cluster's name": {arrange: func(_ *store, m *machine) {
			m.Put("/etc/patroni/config.yml", "scope: prod\nname: db1\n")
			runs(m)
		}, want: "the cluster's name was prod and is orders (cluster.name)"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, m := newStore(), newMachine(t, "db1")
				s.serve(m)
				c.arrange(s, m)
				in := threeMembers(nil)
				in.Given = map[string]string{"host": c.given}
				target, steps := in.Target(t, "db1", "patroni", m, false)
				err := in.Action(t, "db1", "patroni", "check").Do(t.Context(), target)
				if c.want == "" && err != nil || c.want != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), c.want)) {
					t.Errorf("%v, want %q", err, c.want)
				}
				if skipped := strings.Contains(steps.String(), "skipped: members of Patroni"); skipped != c.skipped {
					t.Errorf("skipped %v:\n%s", skipped, steps)
				}
				if m.Log() != "" {
					t.Errorf("it changed something:\n%s", m.Log())
				}
			})
		})
	}
}

func noEtcd(m *machine) { m.Serve("POST", "http://10.0.0.11:2379/v3/*", 503, `{"error":"no leader"}`) }

// A run without the action members refuses as well.
func TestApplyRefusesExtraMembers(t *testing.T) {
	s, m := storeWithNoData("db1", "db2", "db3"), newMachine(t, "db1")
	s.serve(m)
	s.put(membersKey+"db4", "", s.grant("30"))
	_, err := threeMembers(nil).Apply(t, "db1", "patroni", m, false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "db4 is a member") || m.Content("/etc/patroni/config.yml") != "" {
		t.Errorf("%v\n%s", err, m.Log())
	}
}

// Check mode also retries a slow etcd.
func TestMembersOfASlowEtcdAreKnownInCheckMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, m := newStore(), newMachine(t, "db1")
		s.put(membersKey+"db4", "", "")
		m.SetUnit(modules.Unit{Name: "patroni.service", ActiveState: "active"})
		m.Handle("POST", "http://10.0.0.11:2379/v3/*", func(modules.Request) (*modules.Response, error) {
			return nil, &neterr.NoAnswerError{Within: 4 * time.Second}
		})
		time.AfterFunc(5*time.Second, func() { s.serve(m) })
		in := threeMembers(nil)
		target, steps := in.Target(t, "db1", "patroni", m, true)
		err := in.Action(t, "db1", "patroni", "check").Do(t.Context(), target)
		if !runner.IsRefused(err) || !strings.Contains(err.Error(), "db4 is a member") {
			t.Errorf("%v\n%s", err, steps)
		}
	})
}
