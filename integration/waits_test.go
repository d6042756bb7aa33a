//go:build integration

package integration

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestWaitsEndWithTheCause has initdb fail, then a replica lose its WAL, then its copy fail.
// Patroni tries each again for ever.
func TestWaitsEndWithTheCause(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "waits", Ready: true, Hosts: []string{"db1", "db2"}})
	defer func() {
		if !t.Failed() {
			return
		}
		for _, h := range c.Databases() {
			t.Logf("%s:\n%s", h.Name, on(t, h, "journalctl", "--unit=patroni", "--output=cat", "--lines=60"))
		}
	}()
	failedInitdb(t, c)
	leader, replica := c.leader(t), c.Host("db1")
	if leader.Name == replica.Name {
		replica = c.Host("db2")
	}
	lostSlot(t, c, leader, replica)
	failedCopy(t, c, leader, replica)
}

func failedInitdb(t *testing.T, c *cluster) {
	catalog := "/usr/share/postgresql/" + c.Postgres() + "/postgres.bki"
	for _, h := range c.Databases() {
		on(t, h, "chmod", "0600", catalog)
	}
	r := c.site(t).want(t, 2).says(t, "initdb: error: ").says(t, "postgres.bki")
	r.endedEarly(t)
	c.statusSays(t, "initdb: error: ")
	for _, h := range c.Databases() {
		on(t, h, "chmod", "0644", catalog)
	}
	c.site(t).want(t, 0)
	c.whole(t, time.Minute)
}

func lostSlot(t *testing.T, c *cluster, leader, replica *lab.Host) {
	sql(t, leader, "ALTER SYSTEM SET max_slot_wal_keep_size = '16MB'")
	sql(t, leader, "ALTER SYSTEM SET wal_keep_size = 0")
	sql(t, leader, "SELECT pg_reload_conf()")
	on(t, replica, "systemctl", "stop", "patroni")
	for range 4 {
		sql(t, leader, "SET synchronous_commit = local; SELECT pg_logical_emit_message(false, 'a', 'b'), pg_switch_wal()")
		sql(t, leader, "CHECKPOINT")
	}
	sql(t, leader, "ALTER SYSTEM RESET ALL")
	sql(t, leader, "SELECT pg_reload_conf()")
	on(t, replica, "systemctl", "start", "patroni")
	c.statusSays(t, "pgrun reinit.yml -e host="+replica.Name)
	pgrun(t, "reinit.yml", "-i", c.Inventory(), "-e", "host="+replica.Name).want(t, 0)
	c.whole(t, time.Minute)
}

// failedCopy damages the replica's data, and leaves a file in the leader's that only root can read.
func failedCopy(t *testing.T, c *cluster, leader, replica *lab.Host) {
	data := sql(t, leader, "SHOW data_directory")
	on(t, replica, "systemctl", "stop", "patroni")
	on(t, replica, "rmdir", data+"/pg_twophase")
	on(t, replica, "systemctl", "start", "patroni")
	c.statusSays(t, `PostgreSQL does not start; the server said: could not open directory "pg_twophase"`)
	on(t, leader, "install", "-m", "0600", "/etc/hostname", data+"/stray")
	const cause = `could not open file "./stray": Permission denied`
	pgrun(t, "reinit.yml", "-i", c.Inventory(), "-e", "host="+replica.Name).want(t, 2).says(t, cause).endedEarly(t)
	c.statusSays(t, cause)
	on(t, leader, "rm", data+"/stray")
	c.whole(t, time.Minute)
}

// endedEarly fails if a wait of the run took all its time.
func (r result) endedEarly(t *testing.T) {
	t.Helper()
	out := r.stdout + r.stderr
	t.Logf("measured: the run failed after %.0f s:\n%s", r.took.Seconds(), last(out, 1800))
	if strings.Contains(out, "not within") {
		t.Error("a wait ran out")
	}
}

// statusSays waits until pgrun status names a cause.
func (c *cluster) statusSays(t *testing.T, cause string) {
	t.Helper()
	eventually(t, time.Minute, func(context.Context) error {
		r := pgrun(t, "status", "-i", c.Inventory())
		if r.code != gateRefused || !strings.Contains(strings.Join(strings.Fields(r.stdout), " "), cause) {
			return errors.New(r.stdout + r.stderr)
		}
		t.Log(r.stdout)
		return nil
	})
}
