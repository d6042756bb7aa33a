//go:build integration

package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// checkStatus checks that pgrun status shows the leader and any faults, even while another run holds the locks.
func checkStatus(t *testing.T, c *harness.Cluster) {
	runStatus := func() harness.Result { return harness.Run(t, "status", "-i", c.Inventory()) }
	r := runStatus().Want(t, 0)
	t.Logf("measured: pgrun status took %.2f s\n%s", r.Took.Seconds(), r.Stdout)
	r.WantOutput(t, ": healthy")
	r.WantOutput(t, "leader")
	balancer := c.Balancers()[0]
	harness.Exec(t, balancer, "systemctl", "stop", "haproxy")
	defer harness.Exec(t, balancer, "systemctl", "start", "haproxy")
	// Hold the lock, as another run would.
	harness.Exec(t, c.Databases()[0], "sh", "-c", "flock --no-fork /run/pgrun/lock sleep 600 >/dev/null 2>&1 &")
	defer harness.Exec(t, c.Databases()[0], "pkill", "-f", "^sleep 600$")
	runStatus().Want(t, 6).WantOutput(t, "HAProxy is inactive")
	harness.Exec(t, balancer, "systemctl", "start", "haproxy")
	harness.Eventually(t, 30*time.Second, func(context.Context) error {
		if r := runStatus(); r.Code != 0 {
			return errors.New(r.Stdout)
		}
		return nil
	})
}
