//go:build integration

package integration

import (
	"context"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// deploymentChanges are those of a first deployment on the default lab, up to the balancer's. About ten more follow,
// so the run still goes on when the kill arrives.
const deploymentChanges = 80

// TestKilledDeployment kills the controller in a first deployment, as Patroni is set up: the next run converges.
func TestKilledDeployment(t *testing.T) {
	t.Parallel()
	killed(t, lab.Config{Name: "killed"}, deploymentChanges*3/4)
}

// TestKilledController does so in each tenth of a deployment, on fresh hosts. In every other round the packages have
// to be installed too. PGRUN_KILLS says how many rounds there are otherwise.
func TestKilledController(t *testing.T) {
	t.Parallel()
	rounds := 10
	if n, err := strconv.Atoi(os.Getenv("PGRUN_KILLS")); err == nil {
		rounds = min(n, deploymentChanges)
	}
	for i := range rounds {
		t.Run(strconv.Itoa(i+1), func(t *testing.T) {
			t.Parallel()
			share := deploymentChanges / rounds
			killed(t, lab.Config{Name: "killed-" + strconv.Itoa(i+1), Ready: i%2 == 1}, 1+i*share+rand.N(share))
		})
	}
}

// killed kills the controller of a first deployment at its n-th change.
func killed(t *testing.T, config lab.Config, n int) {
	c := hosts(t, config)
	killAtChange(t, n, "site.yml", "-i", c.Inventory())

	c.afterLock(t).want(t, 0)
	c.whole(t, time.Minute)
	before := c.invocations(t)
	c.site(t).unchanged(t, len(c.Hosts))
	c.still(t, before)
}

// afterLock runs as soon as the workers that lost their controller have ended their step and freed the lock. Packages may take
// minutes when several clusters install them on one machine. Other runs that ask in the meantime would only slow them down.
func (c *cluster) afterLock(t *testing.T, args ...string) (r result) {
	t.Helper()
	c.unlocked(t)
	eventually(t, 3*time.Minute, func(context.Context) error {
		if r = c.site(t, args...); r.code == locked {
			return errLocked
		}
		return nil
	})
	return r
}

// unlocked waits for workers that lost their controller.
func (c *cluster) unlocked(t *testing.T) {
	t.Helper()
	for _, h := range c.Hosts {
		on(t, h, "sh", "-c", "test ! -e /run/pgrun/lock || flock --timeout 600 /run/pgrun/lock true")
	}
}

// TestTwoRuns starts a second run while the first deploys: it is told who holds the hosts, at once, and the first goes on.
func TestTwoRuns(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "two", Hosts: []string{"db1"}})
	p := begin(t.Context(), t, "site.yml", "-i", c.Inventory(), "--output", "json")
	eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := c.Hosts[0].Exec(ctx, "sh", "-c", "flock --nonblock --conflict-exit-code 9 /run/pgrun/lock true; test $? = 9")
		return err
	})
	r := c.site(t).want(t, locked)
	budget(t, "refusing a second run", r.took, 5*time.Second)
	if text := r.stdout + r.stderr; !strings.Contains(text, "lock") {
		t.Errorf("it does not say what is wrong:\n%s", text)
	}
	t.Logf("measured: a second run is refused after %.2f s", r.took.Seconds())
	p.end(t).want(t, 0)
}
