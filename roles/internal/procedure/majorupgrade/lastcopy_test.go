package majorupgrade_test

import (
	"testing"

	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
)

// runUntil runs the actions of an upgrade from its start up to the given one, and returns the run for further actions.
func (w *world) runUntil(last string) *run {
	r := w.runPlaybook("major-upgrade.yml", &run{given: map[string]string{"consent": "orders"}, stopAt: 1})
	for _, action := range []string{
		upgradestate.Rehearse, upgradestate.Begin, upgradestate.Detach, upgradestate.Stop, upgradestate.Convert,
		upgradestate.Link, upgradestate.Lead,
	} {
		if r.runAction(action); action == last {
			break
		}
	}
	return r.expectSuccess()
}

func TestARollbackKeepsNewDataThatAServerHasUsed(t *testing.T) {
	w := newWorld(t, 3)
	r := w.runUntil(upgradestate.Convert)
	leader := w.member("db1")
	leader.putControl(newData, control{System: w.readPlan().NewSystem, State: "shut down", Checkpoint: 9999})
	r.runAction(upgradestate.Return)
	r.expectOutput("a server has run on the data in " + newData)
	if !leader.hasFile(newData+table) || leader.hasFile(oldData+pgControl) {
		t.Errorf("the new data is gone, or the old data can start: %q", leader.Tree("/var/lib/postgresql"))
	}
}

func TestNoReplicaStartsTheNewVersionWhileTheLeaderIsMissing(t *testing.T) {
	w := newWorld(t, 3)
	r := w.runUntil(upgradestate.Lead)
	r.failed = []string{"db1"}
	r.runAction(upgradestate.Follow)
	r.expectOutput("db1 was starting PostgreSQL 17 when it left the run")
	if replica := w.member("db2"); replica.patroni || !replica.hasFile(oldData+pgControl) {
		t.Errorf("db2 has started, or has given up its old data: %q", replica.Tree(oldData))
	}
}

func TestARollbackAllowsNoFailoverBesideALeaderThatMayRun(t *testing.T) {
	w := newWorld(t, 3)
	r := w.runUntil(upgradestate.Detach)
	r.failed = []string{"db1"}
	r.runAction(upgradestate.Rejoin)
	r.expectOutput("Patroni stays paused, because db1 may still accept writes")
	if !w.paused {
		t.Error("Patroni was resumed")
	}
}
