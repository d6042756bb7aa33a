package majorupgrade_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd"
	"github.com/pgrun/pgrun/roles/internal/procedure/attach"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const journalKey = "/pgrun/orders/restore"

// newInterrupted returns a cluster with an open upgrade from 15 to 17, and its member db1, whose Patroni has stopped.
func newInterrupted(
	step string, phase upgradestate.Phase, kept string,
) (roletest.Cluster, *etcdtest.Cluster, *fake.Host) {
	c := roletest.Cluster{Name: "orders", Registry: runner.Registry{
		{Name: "cluster", New: cluster.New}, {Name: "pki", New: pki.New},
		{Name: "etcd", Group: "etcd", New: etcd.New, Reads: []string{"pki"}},
		{Name: "postgres", Group: "postgres", New: func() runner.Role { return postgres.New() }, Reads: []string{"cluster"}},
		{Name: "patroni", Group: "postgres", New: patroni.New, Extend: attach.Patroni,
			Reads: []string{"cluster", "pki", "postgres"}},
	}}
	sections := map[string]string{"cluster": "postgres_version: 17"}
	c.Hosts = []roletest.Host{
		{Name: "db1", Address: "10.0.0.11", Groups: []string{"etcd", "postgres"}, Sections: sections},
		{Name: "db2", Address: "10.0.0.12", Groups: []string{"postgres"}, Sections: sections},
	}
	store := etcdtest.New(api.Member{ID: 1, Name: "db1", PeerURLs: []string{"http://10.0.0.11:2380"}})
	store.Members[0].Up = true
	store.Put(journalKey, `{"journal":{"procedure":"major-upgrade","step":"`+step+`","what":"it is upgraded"},`+
		`"from":15,"to":17,"leader":"db1","phase":"`+string(phase)+`","kept":"`+kept+`"}`, 0)
	h := fake.New()
	h.Handle("POST", "http://10.0.0.11:2379/v3/*", store.Serve)
	h.SetUnit(modules.Unit{Name: "patroni.service", LoadState: "loaded", ActiveState: "inactive"})
	return c, store, h
}

// A rehearsal needs no consent, so it must neither roll back nor abort an undo.
func TestARehearsalLeavesAnOpenUpgradeAlone(t *testing.T) {
	for _, x := range []struct {
		phase      upgradestate.Phase
		kept, want string
	}{
		{upgradestate.Begun, "db2", "roll back to PostgreSQL 15 with no data loss"},
		{upgradestate.Returning, "db2", "roll back to PostgreSQL 15 with no data loss"},
		{upgradestate.Committed, "db2", "continue with PostgreSQL 17"},
		{upgradestate.Undoing, "db2", "complete the rollback"},
		{upgradestate.Undoing, "lost", "continue with PostgreSQL 17"},
	} {
		c, store, h := newInterrupted(upgradestate.Begin, x.phase, x.kept)
		c.Given = map[string]string{"rehearse": "true"}
		before := store.Value(journalKey)
		target, _ := c.Target(t, "db1", "patroni", h, false)
		do := func(action string) error { return c.Action(t, "db1", "patroni", action).Do(t.Context(), target) }
		for _, action := range []string{upgradestate.Return, upgradestate.Rejoin, upgradestate.Returned} {
			if err := do(action); err != nil {
				t.Errorf("%+v: %s: %v", x, action, err)
			}
		}
		if err := do(upgradestate.Rehearse); !runner.IsRefused(err) {
			t.Errorf("%+v: %v", x, err)
		} else if !strings.Contains(err.Error(), x.want) {
			t.Errorf("%+v: %v", x, err)
		}
		if after := store.Value(journalKey); after != before {
			t.Errorf("%+v: the procedure state is now %s", x, after)
		}
	}
}

// site.yml refuses to start a member until the cluster is complete again.
func TestStatusOfAStoppedMember(t *testing.T) {
	for step, want := range map[string]string{
		upgradestate.Begin: "run major-upgrade.yml again", upgradestate.Serve: "run `pgrun site.yml`",
	} {
		c, _, h := newInterrupted(step, upgradestate.Begun, "db2")
		if step == upgradestate.Serve { // before that step, a missing file is no reason to advise site.yml either
			h.Put("/etc/patroni/config.yml", "{}\n")
		}
		s, err := c.Action(t, "db1", "patroni", "status").Show(t.Context(), c.Observer(t, "db1", "patroni", h))
		if err != nil {
			t.Fatal(err)
		}
		if len(roletest.Faults(s)) != 1 || !strings.Contains(roletest.Faults(s)[0], want) {
			t.Errorf("at %s: %q", step, roletest.Faults(s))
		}
	}
}
