package pgbackrest_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/roles/internal/state/clonestate"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/runner"
)

// Only the restoring host announces the plan.
func TestExactlyOneHostRestores(t *testing.T) {
	for name, x := range map[string]struct {
		hasLeader         bool
		plan, named, want string
	}{
		"the leader":                 {hasLeader: true, want: "db1"},
		"the leader, whoever named":  {hasLeader: true, named: "db2", want: "db1"},
		"the first member":           {want: "db1"},
		"the named member":           {named: "db2", want: "db2"},
		"the host of an earlier run": {hasLeader: true, plan: strings.Replace(latestPlan, "db1", "db2", 1), want: "db2"},
		"no database host":           {named: "backup1"},
	} {
		for _, host := range []string{"db1", "db2"} {
			c, _, h := restoreFixture(t, x.plan)
			if makeLeader(h, time.Hour); !x.hasLeader {
				h.Handle("GET", "*", refuseConnection)
			}
			setArchived(h, "3 4 5 6")
			c.Given["host"] = x.named
			target, steps := c.Target(t, host, "pgbackrest", h, true)
			err := c.Action(t, host, "pgbackrest", "restorable").Do(t.Context(), target)
			if (err != nil) != (x.want == "") {
				t.Errorf("%s: %s: %v", name, host, err)
			}
			if restores := len(steps.Planned()) > 0; restores != (host == x.want) {
				t.Errorf("%s: %s restores: %t", name, host, restores)
			}
		}
	}
}

// An undo chooses the next leader by what the members record when they stop.
func TestStopRecordsWhoHasTheNewestData(t *testing.T) {
	for name, x := range map[string]struct {
		host, tags, last string
		hasLed           bool
	}{
		"a replica":                  {host: "db2", last: "db2"},
		"a replica with nofailover":  {host: "db2", tags: `"nofailover":true`},
		"an asynchronous replica":    {host: "db2", tags: `"nosync":true`},
		"the restoring host, leader": {host: "db1", hasLed: true},
	} {
		r := newRestoreHost(t, map[string]string{"latest": "true"})
		r.store.Put(planKey, latestPlan, 0)
		r.Serve("GET", "https://10.0.0.12:8008/patroni", 200, `{"role":"replica","state":"running","tags":{`+x.tags+`}}`)
		r.Put("/etc/systemd/system/patroni.service.d/pgrun.conf", "")
		r.stopServer()
		if err := r.runOn(x.host, "halt", false); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		plan, err := restorestate.Read(t.Context(), r.Send, r.cluster.Observer(t, "db1", "pgbackrest", r.Host).View)
		if err != nil {
			t.Fatal(err)
		}
		if plan.Last != x.last || plan.Led != x.hasLed || plan.Halted != x.hasLed {
			t.Errorf("%s: %+v", name, plan)
		}
	}
}

// The old leader may still respond. A replica that gave up its data then would copy the old data again.
func TestCloneReplicaMovesItsDataOnlyForALeaderOnTheCopy(t *testing.T) {
	for system, isMoved := range map[string]bool{archivedSystem: true, "42": false} {
		synctest.Test(t, func(t *testing.T) {
			r := newReplicaHost(t)
			r.cluster.Given = map[string]string{"from": "shop"}
			o := r.cluster.Observer(t, "db1", "patroni", r.Host)
			if err := api.Of(o.View, r.Send).Delete(t.Context(), []byte(planKey)); err != nil {
				t.Fatal(err)
			}
			r.stopServer()
			began := time.Date(2026, 11, 20, 10, 0, 0, 0, time.UTC)
			state := clonestate.State{Host: "db1", From: "shop", Target: "all that was archived", Began: began, System: system}
			if err := state.Open(t.Context(), r.Host, o); err != nil {
				t.Fatal(err)
			}
			target, steps := r.cluster.Target(t, "db2", "patroni", r.Host, false)
			err := r.cluster.Action(t, "db2", "patroni", clonestate.Follow).Do(t.Context(), target)
			if (err == nil) != isMoved {
				t.Errorf("the copy has the system %s: %v\n%s", system, err, steps)
			}
			place := map[bool]string{true: replicaOld, false: presentData}[isMoved]
			if r.Content(place+"/PG_VERSION") != "present" {
				t.Errorf("the copy has the system %s: the old data is not in %s\n%s", system, place, r.Log())
			}
		})
	}
}

func TestExpireRefusesDuringARestore(t *testing.T) {
	c, _, h := restoreFixture(t, latestPlan)
	c.Given = map[string]string{"keep_full": "1"}
	target, _ := c.Target(t, "db1", "pgbackrest", h, false)
	err := c.Action(t, "db1", "pgbackrest", "expirable").Do(t.Context(), target)
	if !runner.IsRefused(err) {
		t.Errorf("got %v, want a refusal", err)
	}
}
