package majorupgrade_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/runner"
)

const (
	savedCensus = "/var/lib/pgrun/orders.major-upgrade.census.json"
	hole        = "which their publishers do not send again: feed in app"
)

func newUpgraded(t *testing.T) *world {
	w := newWorld(t, 3)
	w.runUpgrade().expectSuccess()
	return w
}

// expectUndone expects db3 to be the leader, and no data on the others, which site.yml then clones.
func (w *world) expectUndone() {
	w.t.Helper()
	w.expectServing(15, "db3")
	if plan := w.readPlan(); plan.Phase != "" {
		w.t.Errorf("the procedure state is still open: %+v", plan)
	}
	for _, m := range w.members {
		m.hasNoLeftovers("/var/lib/postgresql/17")
		if m.hasFile(oldData+table) != (m.name == "db3") {
			w.t.Errorf("%s has %q", m.name, m.Tree(oldData))
		}
	}
}

func TestARollbackAnnouncesItsLosses(t *testing.T) {
	w := newUpgraded(t)
	w.member("db1").editCatalog(newData, func(c *census.Census) {
		c.Roles = append(c.Roles, census.Role{Name: "newcomer"})
		c.Slots = []census.Slot{{Name: "outbox"}}
	})
	losses := []string{hole, "the role newcomer is new", "carts in app", "copy all data again: outbox"}
	w.runPlaybook("major-upgrade-undo.yml", &run{}).expectOutput("set postgres_version: 15")
	w.setVersion(15, "")
	w.runPlaybook("major-upgrade-undo.yml", &run{check: true}).expectSuccess().expectOutput(losses...)
	w.expectServing(17, "db1")
	w.rollBack().expectSuccess().expectOutput(losses...).expectOutput("rolled back to PostgreSQL 15")
	w.expectUndone()
	w.rollBack().expectSuccess().expectOutput("nothing to undo")
}

func TestAnUpgradeWithoutACensusRollsBack(t *testing.T) {
	w := newUpgraded(t)
	for _, m := range w.members {
		m.Delete(savedCensus)
	}
	w.rollBack().expectSuccess().expectOutput(hole)
	w.expectUndone()
}

func TestABrokenPrimaryDoesNotPreventARollback(t *testing.T) {
	w := newUpgraded(t)
	w.failOnce("db1", "'census', 'cluster'")
	w.rollBack().expectSuccess().expectOutput("may not list everything that is lost", hole)
	w.expectUndone()
}

func TestARollbackThatCannotWorkStopsNothing(t *testing.T) {
	for want, harm := range map[string]func(*world){
		"15/tsearch_data/shop.stop": func(w *world) {
			w.member("db2").Delete("/usr/share/postgresql/15/tsearch_data/shop.stop")
		},
		"db3 has changed since the upgrade stopped it": func(w *world) {
			w.member("db3").putControl(oldData, control{System: "15", State: "shut down"})
		},
	} {
		w := newUpgraded(t)
		harm(w)
		w.rollBack().expectOutput(want)
		w.expectServing(17, "db1")
		if plan := w.readPlan(); plan.Phase != upgradestate.Upgraded {
			t.Errorf("%s: the procedure state has %+v", want, plan)
		}
	}
}

func TestNoDataIsDeletedWhileTheRollbackReplicaDiffers(t *testing.T) {
	w := newUpgraded(t)
	w.member("db3").editCatalog(oldData, func(c *census.Census) { c.Roles = nil })
	w.rollBack().expectOutput("the role auditor is missing")
	if !w.member("db1").hasFile(newData+table) || !w.member("db2").hasFile(newData+table) ||
		w.readPlan().Phase != upgradestate.Undoing {
		t.Errorf("the new data is gone, or the procedure state has %+v", w.readPlan())
	}
	w.member("db3").Delete(savedCensus) // as the error advises
	w.rollBack().expectSuccess()
	w.expectUndone()
}

func TestTheNextRunCompletesAKilledRollback(t *testing.T) {
	actions := newUpgraded(t).rollBack().actions
	for stopAt := 1; stopAt <= actions; stopAt++ {
		t.Run(fmt.Sprint(stopAt), func(t *testing.T) {
			w := newUpgraded(t)
			w.setVersion(15, "")
			w.runPlaybook("major-upgrade-undo.yml", &run{stopAt: stopAt}).expectSuccess()
			w.rollBack().expectSuccess()
			w.expectUndone()
		})
	}
}

func TestWithoutTheRollbackReplicaTheNewVersionContinues(t *testing.T) {
	w := newUpgraded(t)
	w.setVersion(15, "")
	w.runPlaybook("major-upgrade-undo.yml", &run{stopAt: 7}).expectSuccess() // before the promotion
	w.members, w.cluster.Hosts = w.members[:2], w.cluster.Hosts[:2]
	w.rollBack().expectOutput("no member has the data of PostgreSQL 15")
	w.setVersion(17, "")
	w.runUpgrade().expectSuccess()
	w.expectFinished()
}

func TestARollbackInStrictModeWaitsForANewReplica(t *testing.T) {
	w := newUpgraded(t)
	w.setVersion(15, "")
	for strict, want := range []time.Duration{12 * time.Second, runner.EndlessOutage} {
		w.section.Strict = strict
		if r := w.runPlaybook("major-upgrade-undo.yml", &run{check: true}).expectSuccess(); r.outage != want {
			t.Errorf("with %d required replicas, the outage is %s, want %s", strict, r.outage, want)
		}
	}
}
