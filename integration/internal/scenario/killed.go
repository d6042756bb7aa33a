//go:build integration

package scenario

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// DeploymentChanges is the number of changes in a first deployment on the default lab, up to the balancer's. About ten
// more follow, so the run is still in progress when it is killed.
const DeploymentChanges = 80

// KillDeployment kills the controller of a first deployment at its n-th change.
func KillDeployment(t *testing.T, config lab.Config, n int) {
	c := harness.StartLab(t, config)
	harness.KillAtChange(t, n, "site.yml", "-i", c.Inventory())

	c.RunAfterUnlock(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	before := c.Invocations(t)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	c.WantNoRestarts(t, before)
}
