//go:build integration

package monitoring

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// besideServers are the faults that leave PostgreSQL alone.
func (c *troubled) besideServers(t *testing.T) {
	quota := c.fillEtcd(t)
	clock, set := c.stopClock(t)
	kernel, bootNewest := c.bootOlderKernel(t)
	address := c.dropAddress(t)
	checkAlertClears(t, c.mon, kernel, bootNewest)
	checkAlertClears(t, c.mon, address, c.playbook(t, "site.yml", "-t", "balancers"))
	checkAlertClears(t, c.mon, quota, func() { c.emptyEtcd(t) })
	checkAlertClears(t, c.mon, clock, set)
}

// ofTheLeader are the faults of its connections and its WAL.
func (c *troubled) ofTheLeader(t *testing.T) {
	connections, leave := c.crowd(t)
	archive := c.loseRepository(t)
	lag, slot := c.fallBehind(t)
	checkAlertClears(t, c.mon, connections, leave)
	checkAlertClears(t, c.mon, lag, func() { harness.SQL(t, c.replica, "SELECT pg_wal_replay_resume()") })
	checkAlertClears(t, c.mon, archive, func() { c.catchUp(t) })
	checkAlertClears(t, c.mon, slot, func() { harness.SQL(t, c.primary, dropForgotten) })
}

// ofASecondLeader leaves that server stopped.
func (c *troubled) ofASecondLeader(t *testing.T) {
	two := c.promoteRogue(t)
	awaitAlert(t, c.mon, two)
	checkAlertClears(t, c.mon, c.useUpIDs(t), func() { c.vacuumRogue(t) })
	// autovacuum does the other databases
	awaitLabels(t, c.mon, 3*time.Minute, `absent(ALERTS{alertname="TransactionIDsRunOut"})`)
	checkAlertClears(t, c.mon, two, func() { c.stopRogue(t) })
}

// ofTheWatchdog needs a Patroni that is not paused.
func (c *troubled) ofTheWatchdog(t *testing.T) {
	watchdog, arm := c.disarmWatchdog(t)
	checkAlertClears(t, c.mon, watchdog, arm)
}

// afterAnHour mends what has waited from the beginning, and expects a cluster that is well.
func (c *troubled) afterAnHour(t *testing.T, restart, trial, certificate trouble) {
	checkAlertClears(t, c.mon, trial, c.playbook(t, "backup-verify.yml"))
	checkAlertClears(t, c.mon, restart, c.playbook(t, "restart.yml"))
	checkAlertClears(t, c.mon, certificate, c.playbook(t, "site.yml"))
	checkAlertClears(t, c.mon, c.loseStandbys(t), c.playbook(t, "site.yml")) // no alert waits for the replica any more
	c.mon.AwaitAlerts(t, noticed)
	c.playbook(t, "status")()
}
