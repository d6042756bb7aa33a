//go:build integration

package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestExamples builds the unmodified example inventories, and connects with the string that pgrun connect prints. It
// then upgrades each cluster and kills its leader.
func TestExamples(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]lab.Config{
		"simple":       {Ready: true, Hosts: []string{"etcd1", "db1", "db2", "db3", "lb1"}},
		"bare-minimum": {Release: "bookworm", Hosts: []string{"db1", "db2", "vote1"}},
		"nine-node":    {Release: "bookworm", Hosts: strings.Fields("etcd1 etcd2 etcd3 db1 db2 db3 lb1 lb2 lb3")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config.Older = true
			c := harness.StartExample(t, name, config)
			upgradePackagesUnderLoad(t, c, 3*harness.SwitchoverGap)
			checkLeaderLoss(t, c)
		})
	}
}

// TestReference builds the example with poolers on its balancers.
func TestReference(t *testing.T) {
	t.Parallel()
	c := harness.StartExample(t, "reference", lab.Config{Older: true, Hosts: []string{"db1", "db2", "db3", "lb1", "lb2"}})
	if w := upgradePackagesUnderLoad(t, c, harness.HeldGap); w.Ledger.Errors > 0 {
		t.Errorf("clients of the poolers saw %d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
	checkClientsHeld(t, c)
	checkLeaderLoss(t, c)
}

func checkLeaderLoss(t *testing.T, c *harness.Cluster) {
	t.Helper()
	harness.Must(t, c.Leader(t).Kill(t.Context()))
	c.AwaitWritable(t, 2*time.Minute)
}

// upgradePackagesUnderLoad brings all packages to their newest versions while a client writes.
func upgradePackagesUnderLoad(t *testing.T, c *harness.Cluster, bound time.Duration) *harness.Traffic {
	t.Helper()
	harness.Must(t, c.Publish(t.Context()))
	w := harness.WriteTo(t, c.PrintedEndpoint(t), "upgrade")
	r := c.RollingUpgrade(t).Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "rolling upgrade of "+c.Name, bound)
	t.Logf("measured: rolling upgrade of %s, %d hosts: %.1f s", c.Name, len(c.Hosts), r.Took.Seconds())
	c.RollingUpgrade(t).WantUnchanged(t, len(c.Hosts))
	return w
}
