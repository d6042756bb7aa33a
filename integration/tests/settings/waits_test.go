//go:build integration

package settings

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestWaitsEndWithTheCause makes initdb fail, then a replica lose its WAL, then its reinitialization fail. Patroni
// retries each for ever, so pgrun must stop waiting and report the cause.
func TestWaitsEndWithTheCause(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "waits", Ready: true, Hosts: []string{"db1", "db2"}})
	defer func() {
		if !t.Failed() {
			return
		}
		for _, h := range c.Databases() {
			t.Logf("%s:\n%s", h.Name, harness.Exec(t, h, "journalctl", "--unit=patroni", "--output=cat", "--lines=60"))
		}
	}()
	failedInitdb(t, c)
	leader, replica := c.Leader(t), c.Host("db1")
	if leader.Name == replica.Name {
		replica = c.Host("db2")
	}
	lostSlot(t, c, leader, replica)
	failedCopy(t, c, leader, replica)
}

func failedInitdb(t *testing.T, c *harness.Cluster) {
	catalog := "/usr/share/postgresql/" + c.Postgres() + "/postgres.bki"
	for _, h := range c.Databases() {
		harness.Exec(t, h, "chmod", "0600", catalog)
	}
	r := c.Site(t).Want(t, 2).WantOutput(t, "initdb: error: ").WantOutput(t, "postgres.bki")
	checkEndedEarly(t, r)
	awaitStatusCause(t, c, "initdb: error: ")
	for _, h := range c.Databases() {
		harness.Exec(t, h, "chmod", "0644", catalog)
	}
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
}

func lostSlot(t *testing.T, c *harness.Cluster, leader, replica *lab.Host) {
	harness.SQL(t, leader, "ALTER SYSTEM SET max_slot_wal_keep_size = '16MB'")
	harness.SQL(t, leader, "ALTER SYSTEM SET wal_keep_size = 0")
	harness.SQL(t, leader, "SELECT pg_reload_conf()")
	harness.Exec(t, replica, "systemctl", "stop", "patroni")
	for range 4 {
		harness.SQL(t, leader, "SET synchronous_commit = local; SELECT pg_logical_emit_message(false, 'a', 'b'), "+
			"pg_switch_wal()")
		harness.SQL(t, leader, "CHECKPOINT")
	}
	harness.SQL(t, leader, "ALTER SYSTEM RESET ALL")
	harness.SQL(t, leader, "SELECT pg_reload_conf()")
	harness.Exec(t, replica, "systemctl", "start", "patroni")
	awaitStatusCause(t, c, "pgrun reinit.yml -e host="+replica.Name)
	harness.Run(t, "reinit.yml", "-i", c.Inventory(), "-e", "host="+replica.Name).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
}

// failedCopy damages the replica's data, and leaves a file in the leader's that only root can read.
func failedCopy(t *testing.T, c *harness.Cluster, leader, replica *lab.Host) {
	// At this rate the copy is compressed, and pg_basebackup then drops the server's error.
	c.Site(t, "-e", "{patroni: {copy_max_rate_mb: 50}}").Want(t, 0)
	data := harness.SQL(t, leader, "SHOW data_directory")
	harness.Exec(t, replica, "systemctl", "stop", "patroni")
	harness.Exec(t, replica, "rmdir", data+"/pg_twophase")
	harness.Exec(t, replica, "systemctl", "start", "patroni")
	awaitStatusCause(t, c,
		`PostgreSQL does not start [member-damaged] The server logged: could not open directory "pg_twophase"`)
	harness.Exec(t, leader, "install", "-m", "0600", "/etc/hostname", data+"/stray")
	const cause = `could not open file "./stray": Permission denied`
	checkEndedEarly(t, harness.Run(t, "reinit.yml", "-i", c.Inventory(), "-e", "host="+replica.Name).Want(t,
		2).WantOutput(t, cause))
	awaitStatusCause(t, c, cause)
	harness.Exec(t, leader, "rm", data+"/stray")
	c.AwaitMembers(t, time.Minute)
}

// checkEndedEarly fails the test if a wait of the run timed out.
func checkEndedEarly(t *testing.T, r harness.Result) {
	t.Helper()
	out := r.Stdout + r.Stderr
	t.Logf("measured: the run failed after %.0f s:\n%s", r.Took.Seconds(), harness.Tail(out, 1800))
	if strings.Contains(out, "timed out after") {
		t.Error("a wait timed out")
	}
}

// awaitStatusCause waits until pgrun status names a cause.
func awaitStatusCause(t *testing.T, c *harness.Cluster, cause string) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(context.Context) error {
		r := harness.Run(t, "status", "-i", c.Inventory())
		if r.Code != harness.ExitRefused || !r.Mentions(cause) {
			return errors.New(r.Stdout + r.Stderr)
		}
		t.Log(r.Stdout)
		return nil
	})
}
