//go:build integration

package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestNewest runs the example production on Debian testing, whose versions are about those of PGDG.
func TestNewest(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{
		Name: "newest", Release: "forky", Ready: true,
		Hosts: []string{"db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1"},
	})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t),
		harness.PostponeBackups(harness.ReadExample(t, "production"))))
	if !t.Run("first run", func(t *testing.T) { scenario.CheckFirstRun(t, c) }) {
		return // the later steps need the cluster
	}
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster)
	}{
		{"versions", newestVersions},
		{"second run", secondWithoutWarnings},
		{"silent connections", silentConnections},
		{"monitored", scenario.CheckMonitoring},
		{"settings reach pooled clients", readOnlyWhenPooled},
		{"backup and restore", scenario.BackupAndRestore},
		{"switchover with held clients", heldOnBalancers},
		{"an operator's pause", operatorsPause},
		{"damaged page", damagedPage},
		{"second run after all that", secondWithoutWarnings},
		{"remove a host", removeLeader},
	} {
		t.Run(step.name, func(t *testing.T) { step.do(t, c) })
	}
}

// newestVersions checks that the hosts have the versions whose behaviour the other steps test.
func newestVersions(t *testing.T, c *harness.Cluster) {
	for name, minVersion := range map[string]string{
		"postgresql-" + c.Postgres(): "18", "patroni": "4.1.2", "pgbouncer": "1.26", "pgbackrest": "2.60",
	} {
		version := harness.Exec(t, c.Host("db1"), "dpkg-query", "--show", "--showformat=${Version}", name)
		t.Logf("measured: %s %s", name, version)
		if _, err := c.Host("db1").Exec(t.Context(), "dpkg", "--compare-versions", version, "ge", minVersion); err != nil {
			t.Errorf("%s is %s, want %s or later", name, version, minVersion)
		}
	}
	if jit := harness.SQL(t, c.Host("db1"), "SELECT pg_catalog.pg_jit_available()"); jit != "t" {
		t.Errorf("pg_jit_available() returns %q", jit)
	}
	unit := harness.Exec(t, c.Host("db1"), "systemctl", "show", "--property=Type,TimeoutStartUSec", "patroni")
	if !strings.Contains(unit, "Type=notify") || !strings.Contains(unit, "TimeoutStartUSec=infinity") {
		t.Errorf("Patroni's unit should wait for a quorum without a limit:\n%s", unit)
	}
}

func secondWithoutWarnings(t *testing.T, c *harness.Cluster) {
	before := c.Invocations(t)
	for _, e := range c.Site(t).WantUnchanged(t, len(c.Hosts)).Events {
		if e.Event == "warning" && !harness.LabWarnings.MatchString(e.Why) {
			t.Errorf("%s, %s warns: %s", e.Host, e.Role, e.Why)
		}
	}
	c.WantNoRestarts(t, before)
	scenario.CheckDryRun(t, c)
	c.CheckHealthy(t)
	for _, h := range c.Hosts {
		if failed := harness.Exec(t, h, "systemctl", "list-units", "--failed", "--plain", "--no-legend"); failed != "" {
			t.Errorf("%s: %s", h.Name, failed)
		}
	}
}

// silentConnections opens more idle connections than Patroni's default of five threads. Patroni must still respond to
// health checks.
func silentConnections(t *testing.T, c *harness.Cluster) {
	leader := c.Leader(t)
	for range 12 {
		conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", net.JoinHostPort(leader.Address.String(), "8008"))
		harness.Must(t, err)
		t.Cleanup(func() { harness.Must(t, conn.Close()) })
	}
	harness.Eventually(t, 10*time.Second, func(ctx context.Context) error {
		_, err := leader.Patroni(ctx)
		return err
	})
}

// readOnlyWhenPooled changes a setting that PgBouncer 1.26 caches for its pool.
func readOnlyWhenPooled(t *testing.T, c *harness.Cluster) {
	e := c.Endpoint(t, 5000)
	harness.Must(t, harness.WriteThroughPool(t, e))
	c.RewriteInventory(t, "secrets/app}", "secrets/app, settings: {default_transaction_read_only: 'on'}}")
	c.Site(t).Want(t, 0)
	if err := harness.WriteThroughPool(t, e); !strings.Contains(fmt.Sprint(err), "read-only transaction") {
		t.Errorf("the write of a read-only role: %v", err)
	}
	c.RewriteInventory(t, "read_only: 'on'", "read_only: 'off'")
	c.Site(t).Want(t, 0)
	harness.Must(t, harness.WriteThroughPool(t, e))
}

// damagedPage restores a backup with a page checksum error, which pgBackRest 2.60 rejects by default.
func damagedPage(t *testing.T, c *harness.Cluster) {
	leader := c.Leader(t)
	harness.SQL(t, leader, "CREATE TABLE damaged WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 1000) AS n")
	file := harness.SQL(t, leader, "SELECT current_setting('data_directory') || '/' || pg_relation_filepath('damaged')")
	harness.SQL(t, leader, "CHECKPOINT")
	written := harness.SQL(t, leader, "SELECT pg_current_wal_lsn()")
	for _, h := range c.Databases() { // any of them may be the source of the backup
		harness.Eventually(t, time.Minute, func(context.Context) error {
			if harness.SQL(t, h, "SELECT NOT pg_is_in_recovery() OR pg_last_wal_replay_lsn() >= '"+written+"'") != "t" {
				return fmt.Errorf("%s has not replayed %s", h.Name, written)
			}
			return nil
		})
		harness.SQL(t, h, "CHECKPOINT")
		harness.Exec(t, h, "dd", "if=/dev/zero", "of="+file, "bs=1", "seek=8000", "count=100", "conv=notrunc,nocreat")
	}
	harness.Run(t, "backup.yml", "-i", c.Inventory(), "-e", "type=diff").Want(t, 0)
	harness.SQL(t, leader, "DROP TABLE damaged")

	label := findDamagedBackup(t, c)
	for target, warning := range map[string]string{
		"set=" + label: "the restored data may have damaged pages",
		"latest=true":  "which has none",
	} {
		harness.Run(t, "restore-copy.yml", "-i", c.Inventory(), "-e", target).Want(t, 0).WantOutput(t, warning)
		harness.Run(t, "restore-copy.yml", "-i", c.Inventory(), "-e", "end=true").Want(t, 0)
	}
	harness.Run(t, "backup.yml", "-i", c.Inventory(), "-e", "type=diff").Want(t, 0)
	harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0)
}

// findDamagedBackup returns the label of the newest backup, which must have errors. It uses the command that pgrun's
// messages recommend.
func findDamagedBackup(t *testing.T, c *harness.Cluster) string {
	t.Helper()
	var has []struct {
		Backup []struct {
			Label string
			Error bool
		}
	}
	db := c.Host("db1")
	info := harness.Exec(t, db, "sudo", "-u", "postgres", "pgbackrest", "info", "--stanza=production", "--output=json")
	harness.Must(t, json.Unmarshal([]byte(info), &has))
	if len(has) == 0 || len(has[0].Backup) == 0 {
		t.Fatalf("no backups: %s", info)
	}
	newest := has[0].Backup[len(has[0].Backup)-1]
	if !newest.Error {
		t.Fatalf("the backup %s has no errors", newest.Label)
	}
	return newest.Label
}

// heldOnBalancers moves the poolers to the balancers and into transaction mode, as the example suggests. Then they can
// hold clients during a switchover.
func heldOnBalancers(t *testing.T, c *harness.Cluster) {
	c.RewriteInventory(t,
		"hosts: {db1: {}, db2: {}, db3: {}}\n    backup:", "hosts: {lb1: {}, lb2: {}}\n    backup:",
		"pool_mode: session", "pool_mode: transaction",
		"    pgbouncer:\n", "    pgbouncer:\n      password: !file secrets/pooler\n")
	c.Site(t).Want(t, 0)
	former, e := c.Leader(t), c.Endpoint(t, 6432)
	e.Patience = 2 * harness.MaxHold
	w := harness.WriteTo(t, e, "held")
	harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0)
	w.AwaitWrites(t, 2*harness.MaxHold)
	w.Finish(t, "a switchover behind poolers", harness.HeldGap)
	if w.Ledger.Errors > 0 {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
	if c.Leader(t) == former {
		t.Errorf("%s is still the leader", former.Name)
	}
}

// operatorsPause checks that an operator's PAUSE of PgBouncer survives a switchover, and that no timer is left to
// resume it.
func operatorsPause(t *testing.T, c *harness.Cluster) {
	lb := c.Host("lb2")
	console := func(command string) string {
		return harness.Exec(t, lb, "runuser", "-u", "postgres", "--",
			"psql", "-XAth", "/run/pgbouncer", "-p", "6432", "-d", "pgbouncer", "-c", command)
	}
	c.AwaitSyncReplica(t, "quorum_standby")
	console("PAUSE")
	defer console("RESUME")
	harness.Run(t, "switchover.yml", "-i", c.Inventory()).WantOutput(t, "somebody else has paused this PgBouncer")
	if state := console("SHOW STATE"); !strings.Contains(state, "paused|yes") {
		t.Errorf("the pause has ended:\n%s", state)
	}
	timer := harness.Exec(t, lb, "systemctl", "show", "--property=ActiveState", "--value", "pgrun-release-clients.timer")
	if timer != "inactive" {
		t.Errorf("the timer that ends a pause is %s", timer)
	}
}

// removeLeader takes the leader out of the cluster and the inventory while a client writes.
func removeLeader(t *testing.T, c *harness.Cluster) {
	c.AwaitSyncReplica(t, "quorum_standby")
	leaving := c.Leader(t)
	w := c.StartWriting(t, "removal")
	harness.Run(t, "remove-node.yml", "-i", c.Inventory(), "-e", "host="+leaving.Name).Want(t, 0).WantOutput(t,
		"the data stays in")
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "removal of the leader", 10*time.Second)

	all := []string{"db1: {}", "db2: {}", "db3: {}"}
	others := slices.DeleteFunc(slices.Clone(all), func(entry string) bool { return entry == leaving.Name+": {}" })
	c.RewriteInventory(t, fmt.Sprintf("    %s: {ansible_host: %s}\n", leaving.Name, leaving.Address), "",
		strings.Join(all, ", "), strings.Join(others, ", "))
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts)-1)
	members, err := c.Members(t.Context())
	harness.Must(t, err)
	if len(members) != 2 || slices.ContainsFunc(members, func(m lab.Member) bool { return m.Name == leaving.Name }) {
		t.Errorf("members without %s: %+v", leaving.Name, members)
	}
	c.AwaitWritable(t, time.Minute)
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
}
