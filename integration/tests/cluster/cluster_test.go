//go:build integration

package cluster

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestCluster builds one cluster and runs it through its life cycle. Each step starts and ends with a healthy cluster.
func TestCluster(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "cluster"})
	steps := []struct {
		name string
		do   func(*testing.T, *harness.Cluster)
	}{
		{"first run", scenario.CheckFirstRun},
		{"second run", scenario.CheckSecondRun},
		{"check", scenario.CheckDryRun},
		{"high latency", checkRoundTrips},
		{"endpoints", scenario.CheckEndpoints},
		{"status", checkStatus},
		{"secrets", noSecretsLeft},
		{"hostile owner of a database", hostileOwner},
		{"modes and owners", checkModesRestored},
		{"roles and databases are created and dropped", createAndDropObjects},
		{"dynamic setting", changeDynamicSetting},
		{"setting that needs a restart", changeRestartSetting},
		{"etcd flag", changeEtcdFlag},
		{"pooler", addAndRemovePooler},
		{"leader killed", leaderKilled},
		{"a drill is refused", drillRefused},
		{"drill, leader", drillStep("leader", harness.FailoverGap)},
		{"second run after all that", scenario.CheckSecondRun},
	}
	for i, step := range steps {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c) }) && i == 0 {
			return // the later steps need the cluster
		}
	}
}

// checkRoundTrips counts the network round trips of a run with nothing to do. TestBench enforces their budget.
func checkRoundTrips(t *testing.T, c *harness.Cluster) {
	n := c.CountRoundTrips(t)
	t.Logf("measured: round trips of a second run: %.1f (allowed %d)", n, harness.MaxRoundTrips)
	harness.LogIfSlow(t, "time in round trips", time.Duration(n*float64(harness.RoundTrip)),
		harness.MaxRoundTrips*harness.RoundTrip)
}
