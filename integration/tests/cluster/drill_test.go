//go:build integration

package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// drillStep returns a step that runs pgrun drill. An independent client must not see a longer outage than the drill
// reports.
func drillStep(what string, bound time.Duration) func(*testing.T, *harness.Cluster) {
	return func(t *testing.T, c *harness.Cluster) {
		before := c.AwaitMembers(t, time.Minute)
		w := c.StartWriting(t, "drill_"+what)
		r := harness.Run(t, "drill", "-i", c.Inventory(), "--kill", what, "--yes", c.Name, "--output", "json")
		w.AwaitWrites(t, 10*time.Second)
		figures := collectFigures(r)
		r.Want(t, findDrillExitCode(figures))
		if figures["acknowledged"] < 10 || figures["lost"] != 0 {
			t.Errorf("figures: %v", figures)
		}
		reported := time.Duration(figures["outage_ms"]) * time.Millisecond
		harness.CheckGap(t, "a client's gap beyond what the drill reports", w.Ledger.Longest().Length()-reported,
			2*time.Second)
		t.Logf("measured: drill --kill %s: %v, all of it %.1f s", what, figures, r.Took.Seconds())
		w.Finish(t, "drill --kill "+what, bound)
		if after := c.AwaitMembers(t, time.Second); (what == "leader" || what == "host") &&
			after[0].Timeline == before[0].Timeline {
			t.Errorf("no failover happened: %+v", after)
		}
		if left := harness.SQL(t, c.Leader(t),
			"select count(*) from pg_namespace where nspname = 'pgrun_drill'"); left != "0" {
			t.Error("the table of the drill is still there")
		}
	}
}

// findDrillExitCode allows for a drill that misses its target on an overloaded machine. The client's write budget
// covers that case.
func findDrillExitCode(figures map[string]int64) int {
	if figures["outage_ms"] > figures["promised_ms"] {
		return 2
	}
	return 0
}

// collectFigures merges the figures of all report events.
func collectFigures(r harness.Result) map[string]int64 {
	all := map[string]int64{}
	for _, e := range r.Events {
		for name, value := range e.Figures {
			all[name] = value
		}
	}
	return all
}

// drillRefused requests a drill while a balancer is down. Nothing may be killed.
func drillRefused(t *testing.T, c *harness.Cluster) {
	leader, balancer := c.Leader(t), c.Balancers()[0]
	harness.Exec(t, balancer, "systemctl", "stop", "haproxy")
	defer harness.Eventually(t, 30*time.Second, func(context.Context) error {
		if r := harness.Run(t, "status", "-i", c.Inventory()); r.Code != 0 {
			return fmt.Errorf("%s", r.Stdout)
		}
		return nil
	})
	defer harness.Exec(t, balancer, "systemctl", "start", "haproxy")
	harness.Run(t, "drill", "-i", c.Inventory(), "--kill", "leader", "-e", "consent="+c.Name).Want(t,
		harness.ExitRefused).WantOutput(t, "HAProxy is inactive")
	if now := c.Leader(t); now.Name != leader.Name {
		t.Errorf("the leader changed from %s to %s", leader.Name, now.Name)
	}
}
