//go:build integration

package clients

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestIdleSwitchover measures how long the only client of the example reference waits at the pooler.
func TestIdleSwitchover(t *testing.T) {
	const rounds, budget = 7, 1500 * time.Millisecond
	c := harness.StartLab(t, lab.Config{
		Name: "idle-switchover", Hosts: []string{"db1", "db2", "db3", "lb1", "lb2"}, Extras: lab.Extras{Stage: "installed"},
	})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "reference")))
	c.Site(t).Want(t, 0)
	var waits []time.Duration
	for round := range rounds {
		writer := harness.WriteTo(t, c.Endpoint(t, 6432), fmt.Sprint("round", round))
		harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0)
		writer.AwaitWrites(t, harness.HeldGap)
		writer.Finish(t, "idle switchover", harness.HeldGap)
		if writer.Ledger.Errors > 0 {
			t.Errorf("%d writes failed, the last with: %v", writer.Ledger.Errors, writer.Ledger.Last)
		}
		waits = append(waits, writer.Ledger.Longest().Length().Round(10*time.Millisecond))
	}
	slices.Sort(waits)
	t.Logf("measured: idle switchover through the pooler: median %s of %v (budget %s)", waits[rounds/2], waits, budget)
	harness.CheckBudget(t, "the median of idle switchovers", waits[rounds/2], budget)
}
