//go:build integration

package integration

import (
	"testing"
	"time"
)

// besideServers are the faults that leave PostgreSQL alone.
func (c *troubled) besideServers(t *testing.T) {
	quota := c.fillEtcd(t)
	clock, set := c.stopClock(t)
	kernel, bootNewest := c.bootOlderKernel(t)
	address := c.dropAddress(t)
	c.mon.clears(t, kernel, bootNewest)
	c.mon.clears(t, address, c.playbook(t, "site.yml", "-t", "balancers"))
	c.mon.clears(t, quota, func() { c.emptyEtcd(t) })
	c.mon.clears(t, clock, set)
}

// ofTheLeader are the faults of its connections and its WAL.
func (c *troubled) ofTheLeader(t *testing.T) {
	connections, leave := c.crowd(t)
	archive := c.loseRepository(t)
	lag, slot := c.fallBehind(t)
	c.mon.clears(t, connections, leave)
	c.mon.clears(t, lag, func() { sql(t, c.replica, "SELECT pg_wal_replay_resume()") })
	c.mon.clears(t, archive, func() { c.catchUp(t) })
	c.mon.clears(t, slot, func() { sql(t, c.primary, dropForgotten) })
}

// ofASecondLeader leaves that server stopped.
func (c *troubled) ofASecondLeader(t *testing.T) {
	two := c.promoteRogue(t)
	c.mon.tells(t, two)
	c.mon.clears(t, c.useUpIDs(t), func() { c.vacuumRogue(t) })
	c.mon.awaits(t, 3*time.Minute, `absent(ALERTS{alertname="TransactionIDsRunOut"})`) // autovacuum does the other databases
	c.mon.clears(t, two, func() { c.stopRogue(t) })
}

// ofTheWatchdog needs a Patroni that is not paused.
func (c *troubled) ofTheWatchdog(t *testing.T) {
	watchdog, arm := c.disarmWatchdog(t)
	c.mon.clears(t, watchdog, arm)
}

// afterAnHour mends what has waited from the beginning, and expects a cluster that is well.
func (c *troubled) afterAnHour(t *testing.T, restart, trial, certificate trouble) {
	c.mon.clears(t, trial, c.playbook(t, "backup-verify.yml"))
	c.mon.clears(t, restart, c.playbook(t, "restart.yml"))
	c.mon.clears(t, certificate, c.playbook(t, "site.yml"))
	c.mon.clears(t, c.loseStandbys(t), c.playbook(t, "site.yml")) // no alert waits for the replica any more
	c.mon.fires(t, noticed)
	c.playbook(t, "status")()
}
