package region_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/queries"
)

func TestSwitchoverNeedsALeaderThatTheBalancersReach(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.milan.groups = []string{"balancers"}
		facts := map[string]string{"db4": "port 5432 does not respond", "db5": queries.Reachable}
		w.routes = []queries.Listing{{Host: "lb2", Value: facts}}
		w.runPlaybook(switchover, "to=milan").wantRefused("of milan, cannot be reached from the balancer lb2")
		facts["db4"] = queries.Reachable
		w.runPlaybook(switchover, "to=milan").wantSuccess()
		w.wantSettled(w.milan)
	})
}

func TestATakeoverSaysThatBackupsEnd(t *testing.T) {
	const warning = "milan has no repository, so backups and the archiving of WAL end"
	inWorld(t, func(t *testing.T, w *world) {
		if plan := w.runPlaybook(switchover, "to=milan", "--check").wantSuccess(); strings.Contains(plan.output, warning) {
			t.Error("without any backups, the plan warns that they end")
		}
		w.paris.groups = []string{"backup"}
		w.runPlaybook(switchover, "to=milan", "--check").wantSuccess(warning)
		w.powerOff(w.paris)
		w.runPlaybook(failover, "to=milan", "--check").wantSuccess(warning)
	})
}
