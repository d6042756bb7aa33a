package region_test

import (
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/census/censustest"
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
