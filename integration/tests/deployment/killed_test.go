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
	harness.LogIfSlow(t, "refusing a second run", r.Took, 5*time.Second)
	if text := r.Stdout + r.Stderr; !strings.Contains(text, "lock") {
		t.Errorf("the output does not mention the lock:\n%s", text)
	}
	t.Logf("measured: a second run is refused after %.2f s", r.Took.Seconds())
	c.Site(t, "--check").Want(t, harness.ExitLocked)
	p.Wait(t).Want(t, 0)
	overtakeCheck(t, c)
}

const waitingCheck = `
- hosts: all
  gather_facts: false
  become: true
  tasks:
    - shell: touch /run/checking; while test -e /run/checking; do sleep 0.1; done
      check_mode: false
`

// overtakeCheck starts a real run during a check. The real run must succeed, and the check must report no drift.
func overtakeCheck(t *testing.T, c *harness.Cluster) {
	t.Helper()
	harness.WriteFile(t, c.Dir+"/wait.yml", waitingCheck)
	check := harness.Start(t.Context(), t, c.Dir+"/wait.yml", "-i", c.Inventory(), "--check", "--output", "json")
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := c.Hosts[0].Exec(ctx, "test", "-e", "/run/checking")
		return err
	})
	c.Site(t).Want(t, 0)
	harness.Exec(t, c.Hosts[0], "rm", "/run/checking")
	r := check.Wait(t).Want(t, harness.ExitLocked)
	r.WantMentions(t, "during the check", "the check has no result")
	if changes := r.Changes(); len(changes) > 0 {
		t.Errorf("the overtaken check reports drift: %q", changes)
	}
}
