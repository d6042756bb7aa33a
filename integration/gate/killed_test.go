//go:build integration

package gate

import (
	"testing"

	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestKilledDeployment kills the controller in a first deployment, as Patroni is set up: the next run converges.
func TestKilledDeployment(t *testing.T) {
	t.Parallel()
	scenario.KillDeployment(t, lab.Config{Name: "killed"}, scenario.DeploymentChanges*3/4)
}
