//go:build integration

package deployment

import (
	"context"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestKilledController kills the controller once in each third of a deployment, on fresh hosts. In every other round
// the packages must be installed too. PGRUN_KILLS overrides the number of rounds.
func TestKilledController(t *testing.T) {
	t.Parallel()
	rounds := 3
	if n, err := strconv.Atoi(os.Getenv("PGRUN_KILLS")); err == nil {
		rounds = min(n, scenario.DeploymentChanges)
	}
	for i := range rounds {
		t.Run(strconv.Itoa(i+1), func(t *testing.T) {
			t.Parallel()
			share := scenario.DeploymentChanges / rounds
			scenario.KillDeployment(t, lab.Config{Name: "killed-" + strconv.Itoa(i+1), Ready: i%2 == 1}, 1+i*share+rand.N(share))
		})
	}
}

// TestTwoRuns starts a second run while the first deploys. The second must fail at once and name the lock holder, and
// the first must continue.
func TestTwoRuns(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "two", Hosts: []string{"db1"}})
	p := harness.Start(t.Context(), t, "site.yml", "-i", c.Inventory(), "--output", "json")
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := c.Hosts[0].Exec(ctx, "sh", "-c", "flock --nonblock --conflict-exit-code 9 /run/pgrun/lock true; test $? "+
			"= 9")
		return err
	})
	r := c.Site(t).Want(t, harness.ExitLocked)
	harness.CheckBudget(t, "refusing a second run", r.Took, 5*time.Second)
	if text := r.Stdout + r.Stderr; !strings.Contains(text, "lock") {
		t.Errorf("the output does not mention the lock:\n%s", text)
	}
	t.Logf("measured: a second run is refused after %.2f s", r.Took.Seconds())
	p.Wait(t).Want(t, 0)
}
