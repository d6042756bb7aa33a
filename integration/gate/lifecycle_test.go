//go:build integration

package gate

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestLifecycle is the gate's cluster. It builds the example production, which has the most roles, on hosts that have
// nothing installed, and does to it what every cluster goes through. Each step leaves the cluster whole.
func TestLifecycle(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{
		Name: "lifecycle", Older: true, Hosts: []string{"db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1"},
	})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t),
		harness.PostponeBackups(harness.ReadExample(t, "production"))))
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster)
	}{
		{"first run", scenario.CheckFirstRun},
		{"second run", scenario.CheckSecondRun},
		{"check", scenario.CheckDryRun},
		{"endpoints", scenario.CheckEndpoints},
		{"tasks", tasksBeside},
		{"rolling upgrade", upgradeUnderLoad},
		{"failover", scenario.FailoverUnderLoad},
		{"backup and restore", scenario.BackupAndRestore},
		{"second run after all that", scenario.CheckSecondRun},
		{"status", func(t *testing.T, c *harness.Cluster) { c.CheckHealthy(t) }},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c) }) {
			return // the next rests on it
		}
	}
}

// upgradeUnderLoad expects newer versions in all processes that have one, after one switchover.
func upgradeUnderLoad(t *testing.T, c *harness.Cluster) {
	older, timeline := c.RunningVersions(t), lab.Leader(c.AwaitMembers(t, time.Minute)).Timeline
	harness.Must(t, c.Publish(t.Context()))
	w := c.StartWriting(t, "upgrade")
	c.RollingUpgrade(t).Want(t, 0).WantOutput(t, "run site.yml next") // for what Patroni 4 can do
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "rolling upgrade", harness.SwitchoverNorm)
	if n := lab.Leader(c.AwaitMembers(t, time.Minute)).Timeline - timeline; n != 1 {
		t.Errorf("the timeline went on by %d: one switchover was wanted", n)
	}
	newer := c.RunningVersions(t)
	for what, version := range older {
		if newer[what] == version || newer[what] == "" {
			t.Errorf("%s: %q runs, and before %q", what, newer[what], version)
		}
	}
	harness.QuorumMode(t, c, older)
}
