//go:build integration

package cluster

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestCluster builds one cluster and walks through its life. Each step finds the cluster whole, and leaves it so.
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
		{"far away", farAway},
		{"endpoints", scenario.CheckEndpoints},
		{"status", status},
		{"secrets", noSecretsLeft},
		{"hostile owner of a database", hostileOwner},
		{"modes and owners", modes},
		{"roles and databases come and go", objectsComeAndGo},
		{"dynamic setting", dynamicSetting},
		{"setting that needs a restart", restartSetting},
		{"etcd flag", etcdFlag},
		{"pooler", pooler},
		{"leader killed", leaderKilled},
		{"a drill is refused", drillRefused},
		{"drill, leader", drill("leader", harness.FailoverGap)},
		{"second run after all that", scenario.CheckSecondRun},
	}
	for i, step := range steps {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c) }) && i == 0 {
			return // there is no cluster to go on with
		}
	}
}

// A run that has nothing to do goes back and forth no more often than is allowed, however far the hosts are.
func farAway(t *testing.T, c *harness.Cluster) {
	n := c.CountRoundTrips(t)
	t.Logf("measured: round trips of a second run: %.1f (allowed %d)", n, harness.MaxRoundTrips)
	harness.CheckBudget(t, "time in round trips", time.Duration(n*float64(harness.RoundTrip)),
		harness.MaxRoundTrips*harness.RoundTrip)
}
