package region_test

import (
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/census/censustest"
	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
)

const clusterCensus = "'census', 'cluster'"

// loseAtPromotion gives the server a role that it no longer reports as a primary. It never reports a logical slot.
func (m *server) loseAtPromotion() {
	m.answers[clusterCensus] = func(c modules.Command) (string, error) {
		own := m.w.catalog
		if !m.isPrimary {
			own.Roles = []census.Role{{Name: "auditor"}}
		}
		output, _ := censustest.Answer(&own, c)
		return output, nil
	}
}

func TestALossAtThePromotionFailsTheRunButAdmitsClients(t *testing.T) {
	for _, playbook := range []string{switchover, failover} {
		inWorld(t, func(t *testing.T, w *world) {
			w.declareSlot()
			leader := w.member("db4")
			leader.loseAtPromotion()
			if playbook == failover {
				w.powerOff(w.paris)
			}
			w.runPlaybook(playbook, "to=milan", "consent=milan").
				wantFailure("milan is promoted", "the role auditor is missing", "the logical slot outbox is missing")
			w.wantPrimary("db4")
			if rules := leader.Content(leader.dataDir() + "/pg_hba.conf"); rules != hbaRules || w.milan.readState() != "" {
				t.Errorf("%s leaves the procedure state %q, and the rules\n%s", playbook, w.milan.readState(), rules)
			}
		})
	}
}

// The slot exists by the time of the second run, and the role is not missing compared with what that run could read.
func TestALossAtThePromotionSurvivesAKilledRun(t *testing.T) {
	for _, playbook := range []string{switchover, failover} {
		for _, killedBefore := range []string{regionstate.Close, regionstate.Verify} {
			inWorld(t, func(_ *testing.T, w *world) {
				w.declareSlot()
				leader := w.member("db4")
				leader.loseAtPromotion()
				if playbook == failover {
					w.powerOff(w.paris)
				}
				w.before = func(action string) bool { return action != killedBefore }
				w.runPlaybook(playbook, "to=milan", "consent=milan").wantSuccess("the role auditor is missing")
				w.before = nil
				delete(leader.answers, clusterCensus)
				w.runPlaybook(playbook, "to=milan", "consent=milan").
					wantFailure("milan is promoted", "the role auditor is missing", "the logical slot outbox is missing")
				w.runPlaybook(playbook, "to=milan", "consent=milan").wantSuccess()
			})
		}
	}
}

func TestTheResultOfAnEarlierPromotionDoesNotFailTheWayBack(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.member("db4").loseAtPromotion()
		w.before = func(action string) bool { return action != regionstate.Verify }
		w.runPlaybook(switchover, "to=milan").wantSuccess()
		w.before = nil
		w.runPlaybook(switchover, "to=paris").wantSuccess("after an earlier promotion of milan", "found no unannounced")
		w.wantSettled(w.paris)
	})
}

func TestASwitchoverNamesPreparedTransactions(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.catalog.Prepared = census.PreparedList{{GID: "it's", Database: "app"}}
		w.runPlaybook(switchover, "to=milan", "--check").wantSuccess("'it''s' in app", "`COMMIT PREPARED 'it''s'`")
		w.runPlaybook(switchover, "to=milan").wantSuccess("still prepared when milan was promoted")
	})
}

func TestARoleDroppedAfterThePlanIsNoLoss(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.catalog.Roles = []census.Role{{Name: "temporary"}}
		w.before = func(action string) bool {
			if action == "region-demote" {
				w.catalog.Roles = nil
			}
			return true
		}
		w.runPlaybook(switchover, "to=milan").wantSuccess("found no unannounced change")
		w.wantSettled(w.milan)
	})
}

func TestAStandbyWithUnreadableCatalogsIsNotPromoted(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.before = func(action string) bool {
			if action == "region-promote" {
				w.member("db4").answers[clusterCensus] = func(modules.Command) (string, error) {
					return "", fake.Exit(3, "invalid page")
				}
			}
			return true
		}
		w.runPlaybook(switchover, "to=milan").wantFailure("aborted with no data loss", "invalid page")
		w.wantSettled(w.paris)
	})
}

// outcome is the result of a run.
type outcome struct {
	t       *testing.T
	err     error
	changes []string
	output  string // its plan, warnings and reports
}
