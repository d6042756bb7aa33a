//go:build integration

package monitoring

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// checkHostFaults covers the faults that do not involve PostgreSQL.
func (c *faultLab) checkHostFaults(t *testing.T) {
	quota := c.fillEtcd(t)
	clock, set := c.stopClock(t)
	kernel, bootNewest := c.bootOlderKernel(t)
	address := c.dropAddress(t)
	checkAlertClears(t, c.mon, kernel, bootNewest)
	checkAlertClears(t, c.mon, address, c.playbookFunc(t, "site.yml", "-t", "balancers"))
	checkAlertClears(t, c.mon, quota, func() { c.emptyEtcd(t) })
	checkAlertClears(t, c.mon, clock, set)
}

// checkLeaderFaults covers the faults of the leader's connections and WAL.
func (c *faultLab) checkLeaderFaults(t *testing.T) {
	connections, leave := c.useUpConnections(t)
	archive := c.loseRepository(t)
	lag, slot := c.fallBehind(t)
	checkAlertClears(t, c.mon, connections, leave)
	checkAlertClears(t, c.mon, lag, func() { harness.SQL(t, c.replica, "SELECT pg_wal_replay_resume()") })
	checkAlertClears(t, c.mon, archive, func() { c.catchUp(t) })
	checkAlertClears(t, c.mon, slot, func() { harness.SQL(t, c.primary, dropForgotten) })
	behind, resume := c.suspendArchiver(t)
	checkAlertClears(t, c.mon, behind, resume)
}

// checkSecondLeader covers the faults of a second primary, and leaves that server stopped.
func (c *faultLab) checkSecondLeader(t *testing.T) {
	two := c.promoteRogue(t)
	awaitAlert(t, c.mon, two)
	checkAlertClears(t, c.mon, c.useUpIDs(t), func() { c.vacuumRogue(t) })
	// autovacuum handles the other databases
	awaitLabels(t, c.mon, 3*time.Minute, `absent(ALERTS{alertname="TransactionIDsRunOut"})`)
	checkAlertClears(t, c.mon, two, func() { c.stopRogue(t) })
}

// checkWatchdog needs a Patroni that is not paused.
func (c *faultLab) checkWatchdog(t *testing.T) {
	watchdog, arm := c.disarmWatchdog(t)
	checkAlertClears(t, c.mon, watchdog, arm)
}

// checkSlowAlerts fixes the faults that have been present from the start, and expects a healthy cluster.
func (c *faultLab) checkSlowAlerts(t *testing.T, restart, restoreTest, certificate fault) {
	checkAlertClears(t, c.mon, restoreTest, c.playbookFunc(t, "backup-verify.yml"))
	checkAlertClears(t, c.mon, restart, c.playbookFunc(t, "restart.yml"))
	checkAlertClears(t, c.mon, certificate, c.playbookFunc(t, "site.yml"))
	checkAlertClears(t, c.mon, c.loseStandbys(t), c.playbookFunc(t, "site.yml")) // no other alert needs the replica now
	c.mon.AwaitAlerts(t, detectionTime)
	c.playbookFunc(t, "status")()
}
