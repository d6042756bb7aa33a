//go:build integration

package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestWriteGaps measures how long a client of the balancer cannot write after a switchover. TestFailoverTimes
// has the failovers.
func TestWriteGaps(t *testing.T) {
	c := harness.StartLab(t, lab.Config{Name: "write-gaps", Ready: true})
	for _, p := range []struct {
		rto                  string
		switchover, failover time.Duration
	}{{"fast", harness.SwitchoverGap, harness.LostFast}, {"norm", harness.SwitchoverNorm, harness.LostNormEarly}} {
		t.Run(p.rto, func(t *testing.T) {
			l := gapLab{c, []string{"-i", c.Inventory(), "-i", c.Overlay(t, "patroni: {rto: "+p.rto+"}")}, p.rto}
			l.run(t, "site.yml").Want(t, 0)
			l.measureSwitchovers(t, p.switchover)
			l.measureStatus(t, p.failover)
		})
	}
}

type gapLab struct {
	*harness.Cluster
	inventories []string
	rto         string
}

func (l gapLab) run(t *testing.T, command string) harness.Result {
	t.Helper()
	return harness.Run(t, append([]string{command}, l.inventories...)...)
}

func (l gapLab) measureSwitchovers(t *testing.T, budget time.Duration) {
	var gaps []time.Duration
	for round := range harness.MinRuns {
		l.AwaitSyncReplica(t, "quorum_standby")
		w := l.StartWriting(t, fmt.Sprint("switchover_", l.rto, round))
		l.run(t, "switchover.yml").Want(t, 0)
		w.AwaitWrites(t, budget)
		w.Finish(t, "switchover", budget)
		gaps = append(gaps, w.Ledger.Longest().Length())
	}
	checkMedian(t, "switchover with rto: "+l.rto, gaps, budget)
}

// measureStatus times status while the former leader's host is off.
func (l gapLab) measureStatus(t *testing.T, budget time.Duration) {
	var statuses []time.Duration
	for round := range harness.MinRuns {
		l.AwaitSyncReplica(t, "quorum_standby")
		leader := l.Leader(t)
		w := l.StartWriting(t, fmt.Sprint("failover_", l.rto, round))
		harness.Must(t, leader.Kill(t.Context()))
		w.AwaitWrites(t, 3*budget)
		w.Finish(t, "leader killed", budget+harness.FailoverGapWithEtcd)
		status := l.run(t, "status").WantOutput(t, leader.Name)
		if status.Code == 0 {
			t.Errorf("status exits with 0 although %s is off", leader.Name)
		}
		statuses = append(statuses, status.Took)
		harness.Must(t, l.Start(t.Context(), leader))
		l.AwaitMembers(t, 2*time.Minute)
	}
	checkMedian(t, "status with a host that is off", statuses, 5*time.Second)
}

func checkMedian(t *testing.T, what string, times []time.Duration, budget time.Duration) {
	t.Helper()
	median := harness.Median(times)
	t.Logf("measured: %s: median %.2f s of %v (budget %s)", what, median.Seconds(), times, budget)
	harness.CheckBudget(t, what, median, budget)
}
