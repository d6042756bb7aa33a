package rules

import (
	"os"
	"testing"
)

// These tests explore every history of a model of a cluster, within bounds on the commits, faults, changes of voters
// and promotions. The invariant: each acknowledged commit is in the WAL of the member that was promoted last, and no
// rewind discards one. `go test -v` prints the histories that the mutations find.
//
// The model leaves out time, asynchronous commits, pauses, forced promotions, cascading replicas and lost disks.
// It has no check_timeline, so Patroni refuses more than it does.

// isLarge raises the bounds. That takes about a minute.
var isLarge = os.Getenv("PGRUN_TEST_LARGE_MODEL") != ""

const (
	modeQuorum = true
	modeOn     = false
)

func TestNoHistoryLosesAnAcknowledgedCommit(t *testing.T) {
	// The budgets are commits, faults, changes, promotions. The known limits need three members and three faults, except
	// that a late reload needs only two faults if there are two promotions.
	models := []model{
		{2, modeQuorum, 1, budget{1, 3, 1, 2}, knownLimits},
		{2, modeOn, 1, budget{1, 3, 2, 2}, knownLimits},
		{3, modeQuorum, 1, budget{2, 1, 1, 1}, knownLimits},
		{3, modeQuorum, 1, budget{1, 2, 0, 1}, knownLimits},
		{3, modeQuorum, 1, budget{1, 2, 0, 2}, knownLimits &^ lateReload},
		{3, modeOn, 1, budget{1, 2, 1, 2}, knownLimits},
		{4, modeQuorum, 2, budget{1, 1, 0, 1}, 0},
	}
	if isLarge {
		models = append(models, []model{
			{2, modeQuorum, 1, budget{2, 2, 2, 3}, knownLimits},
			{2, modeOn, 1, budget{2, 4, 2, 3}, knownLimits},
			{3, modeQuorum, 1, budget{1, 2, 1, 2}, knownLimits &^ lateReload},
			{3, modeQuorum, 1, budget{1, 3, 0, 1}, 0},
			{3, modeQuorum, 2, budget{1, 2, 1, 2}, 0},
			{3, modeOn, 1, budget{1, 3, 2, 2}, 0},
			{3, modeOn, 2, budget{1, 2, 1, 2}, 0},
			{4, modeQuorum, 1, budget{1, 1, 1, 1}, 0},
			{5, modeQuorum, 1, budget{1, 1, 0, 1}, 0},
			{5, modeQuorum, 2, budget{1, 1, 0, 1}, 0},
		}...)
	}
	for _, m := range models {
		t.Run(m.String(), func(t *testing.T) {
			r := m.search()
			t.Logf("%d states", r.states)
			if r.loss != "" {
				t.Fatalf("this history loses an acknowledged commit:\n%s", r.loss)
			}
			if !r.hasFailedOver {
				t.Error("no new leader ever acknowledges a commit, so the model shows nothing")
			}
		})
	}
}

func TestEachMutationLosesACommit(t *testing.T) {
	// may-reload also stops the leader whose write of /sync comes late. The rewrite is what is left if that cannot run.
	unguarded := model{2, modeQuorum, 1, budget{1, 1, 1, 1}, noGuard | noReturn}
	if r := unguarded.search(); r.loss != "" {
		t.Errorf("the rewrite of /sync does not suffice against a leader that never returns:\n%s", r.loss)
	}
	unguarded.variant |= noRewrite
	models := map[string]model{
		"no proof":                      {3, modeQuorum, 1, budget{1, 1, 0, 1}, noProof},
		"no proof in mode on":           {2, modeOn, 1, budget{1, 1, 1, 1}, noProof},
		"no guard on a leader":          {2, modeQuorum, 1, budget{1, 2, 1, 1}, noGuard},
		"no guard on a replica":         {3, modeQuorum, 1, budget{1, 2, 0, 1}, noGuard},
		"a position from before":        {3, modeQuorum, 1, budget{1, 1, 0, 1}, earlyPosition},
		"no rewrite of /sync, no guard": unguarded,
	}
	if isLarge {
		// None of the known limits needs the early release.
		models["limit: a restart"] = model{3, modeQuorum, 1, budget{1, 3, 0, 1}, restarts | noRelease}
		models["limit: a late reload"] = model{3, modeQuorum, 1, budget{1, 2, 0, 2}, lateReload | noRelease}
		// A promotion ends late, on a timeline that looks the newest. The member is fenced, and later wins as a replica.
		models["limit: a late promotion"] = model{2, modeQuorum, 1, budget{1, 3, 1, 3}, noRelease}
	}
	for name, m := range models {
		t.Run(name, func(t *testing.T) {
			r := m.search()
			if r.loss == "" {
				t.Fatalf("none of %d states has a loss", r.states)
			}
			t.Logf("after %d states:\n%s", r.states, r.loss)
		})
	}
}
