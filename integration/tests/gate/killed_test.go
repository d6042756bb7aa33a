//go:build integration

package gate

import (
	"testing"

	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestKilledDeployment kills the controller during the first deployment, while Patroni is being set up. The next run
// must converge.
func TestKilledDeployment(t *testing.T) {
	t.Parallel()
	scenario.KillDeployment(t, lab.Config{Name: "killed"}, scenario.DeploymentChanges*3/4)
}
