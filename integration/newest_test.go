//go:build integration

package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestNewest runs the example production on Debian testing, whose versions are about those of PGDG.
func TestNewest(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{
		Name: "newest", Release: "forky", Ready: true,
		Hosts: []string{"db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1"},
	})
	must(t, c.Describe(t.Context(), binary(t), laterBackups(string(read(t, "../playbooks/examples/production.yml")))))
	if !t.Run("first run", func(t *testing.T) { first(t, c) }) {
		return // there is no cluster to go on with
	}
	for _, step := range []struct {
		name string
		do   func(*testing.T, *cluster)
	}{
		{"versions", newestVersions},
		{"second run", secondWithoutWarnings},
		{"silent connections", silentConnections},
		{"monitored", monitored},
		{"settings reach pooled clients", readOnlyWhenPooled},
		{"backup and restore", backupAndRestore},
		{"switchover with held clients", heldOnBalancers},
		{"an operator's pause", operatorsPause},
		{"damaged page", damagedPage},
		{"second run after all that", secondWithoutWarnings},
		{"remove a host", removeLeader},
	} {
		t.Run(step.name, func(t *testing.T) { step.do(t, c) })
	}
}

// newestVersions holds when the hosts have the versions whose ways the other steps are about.
func newestVersions(t *testing.T, c *cluster) {
	for name, least := range map[string]string{
		"postgresql-" + c.Postgres(): "18", "patroni": "4.1.2", "pgbouncer": "1.26", "pgbackrest": "2.60",
	} {
		version := on(t, c.Host("db1"), "dpkg-query", "--show", "--showformat=${Version}", name)
		t.Logf("measured: %s %s", name, version)
		if _, err := c.Host("db1").Exec(t.Context(), "dpkg", "--compare-versions", version, "ge", least); err != nil {
			t.Errorf("%s is %s, want %s or later", name, version, least)
		}
	}
	unit := on(t, c.Host("db1"), "systemctl", "show", "--property=Type,TimeoutStartUSec", "patroni")
	if !strings.Contains(unit, "Type=notify") || !strings.Contains(unit, "TimeoutStartUSec=infinity") {
		t.Errorf("Patroni's unit should wait for a quorum without a limit:\n%s", unit)
	}
}

// ofTheLab matches the warnings that are true of containers, and of an example without receivers of alerts.
var ofTheLab = regexp.MustCompile(`has no watchdog|the clock is not synchronised|nobody who would be told of an alert`)

func secondWithoutWarnings(t *testing.T, c *cluster) {
	before := c.invocations(t)
	for _, e := range c.site(t).unchanged(t, len(c.Hosts)).events {
		if e.Event == "warning" && !ofTheLab.MatchString(e.Why) {
			t.Errorf("%s, %s warns: %s", e.Host, e.Role, e.Why)
		}
	}
	c.still(t, before)
	check(t, c)
	c.well(t)
	for _, h := range c.Hosts {
		if failed := on(t, h, "systemctl", "list-units", "--failed", "--plain", "--no-legend"); failed != "" {
			t.Errorf("%s: %s", h.Name, failed)
		}
	}
}

// silentConnections are more than the five threads that Patroni has by itself. Its health checks are answered.
func silentConnections(t *testing.T, c *cluster) {
	leader := c.leader(t)
	for range 12 {
		conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", net.JoinHostPort(leader.Address.String(), "8008"))
		must(t, err)
		t.Cleanup(func() { must(t, conn.Close()) })
	}
	eventually(t, 10*time.Second, func(ctx context.Context) error {
		_, err := leader.Patroni(ctx)
		return err
	})
}

// readOnlyWhenPooled changes a setting that PgBouncer 1.26 remembers for its pool.
func readOnlyWhenPooled(t *testing.T, c *cluster) {
	e := c.endpoint(t, 5000)
	must(t, pooledWrite(t, e))
	c.rewrite(t, "{statement_timeout: 60s}", "{statement_timeout: 60s, default_transaction_read_only: 'on'}")
	c.site(t).want(t, 0)
	if err := pooledWrite(t, e); !strings.Contains(fmt.Sprint(err), "read-only transaction") {
		t.Errorf("the write of a read-only role: %v", err)
	}
	c.rewrite(t, "read_only: 'on'", "read_only: 'off'")
	c.site(t).want(t, 0)
	must(t, pooledWrite(t, e))
}

// rewrite replaces texts of the inventory, each by the one after it.
func (c *cluster) rewrite(t *testing.T, pairs ...string) {
	t.Helper()
	text := string(read(t, c.Inventory()))
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("the inventory has no %q", pair[0])
		}
		text = strings.ReplaceAll(text, pair[0], pair[1])
	}
	write(t, c.Inventory(), text)
}

// damagedPage opens a backup with a page checksum error, at which pgBackRest 2.60 stops by itself.
func damagedPage(t *testing.T, c *cluster) {
	leader := c.leader(t)
	sql(t, leader, "CREATE TABLE damaged WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 1000) AS n")
	file := sql(t, leader, "SELECT current_setting('data_directory') || '/' || pg_relation_filepath('damaged')")
	sql(t, leader, "CHECKPOINT")
	written := sql(t, leader, "SELECT pg_current_wal_lsn()")
	for _, h := range c.Databases() { // any of them may be the source of the backup
		eventually(t, time.Minute, func(context.Context) error {
			if sql(t, h, "SELECT NOT pg_is_in_recovery() OR pg_last_wal_replay_lsn() >= '"+written+"'") != "t" {
				return fmt.Errorf("%s has not replayed %s", h.Name, written)
			}
			return nil
		})
		sql(t, h, "CHECKPOINT")
		on(t, h, "dd", "if=/dev/zero", "of="+file, "bs=1", "seek=8000", "count=100", "conv=notrunc,nocreat")
	}
	pgrun(t, "backup.yml", "-i", c.Inventory(), "-e", "type=diff").want(t, 0)
	sql(t, leader, "DROP TABLE damaged")

	label := c.damagedBackup(t)
	for target, warning := range map[string]string{
		"set=" + label: "the restored data may have damaged pages",
		"latest=true":  "which has none",
	} {
		pgrun(t, "restore-copy.yml", "-i", c.Inventory(), "-e", target).want(t, 0).says(t, warning)
		pgrun(t, "restore-copy.yml", "-i", c.Inventory(), "-e", "end=true").want(t, 0)
	}
	pgrun(t, "backup.yml", "-i", c.Inventory(), "-e", "type=diff").want(t, 0)
	pgrun(t, "backup-verify.yml", "-i", c.Inventory()).want(t, 0)
}

// damagedBackup returns the label of the newest backup, which must have errors. It asks as pgrun's messages advise.
func (c *cluster) damagedBackup(t *testing.T) string {
	t.Helper()
	var has []struct {
		Backup []struct {
			Label string
			Error bool
		}
	}
	db := c.Host("db1")
	info := on(t, db, "sudo", "-u", "postgres", "pgbackrest", "info", "--stanza=production", "--output=json")
	must(t, json.Unmarshal([]byte(info), &has))
	if len(has) == 0 || len(has[0].Backup) == 0 {
		t.Fatalf("no backups: %s", info)
	}
	newest := has[0].Backup[len(has[0].Backup)-1]
	if !newest.Error {
		t.Fatalf("the backup %s has no errors", newest.Label)
	}
	return newest.Label
}

// heldOnBalancers moves the poolers to the balancers, as the example suggests. There they can make clients wait.
func heldOnBalancers(t *testing.T, c *cluster) {
	c.rewrite(t,
		"and wait.\n      hosts: {db1: {}, db2: {}, db3: {}}", "and wait.\n      hosts: {lb1: {}, lb2: {}}",
		"    pgmonitor:", "    pgbouncer: {password: !file secrets/pooler}\n    pgmonitor:")
	c.site(t).want(t, 0)
	former, e := c.leader(t), c.endpoint(t, 6432)
	e.Patience = 2 * longestHold
	w := writeTo(t, e, "held")
	pgrun(t, "switchover.yml", "-i", c.Inventory()).want(t, 0)
	w.flows(t, 2*longestHold)
	w.end(t, "a switchover behind poolers", held)
	if w.Ledger.Errors > 0 {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
	if c.leader(t) == former {
		t.Errorf("%s still leads", former.Name)
	}
}

// operatorsPause outlasts a switchover, and no timer is left that would end it.
func operatorsPause(t *testing.T, c *cluster) {
	lb := c.Host("lb2")
	console := func(command string) string {
		return on(t, lb, "runuser", "-u", "postgres", "--",
			"psql", "-XAth", "/run/pgbouncer", "-p", "6432", "-d", "pgbouncer", "-c", command)
	}
	c.standbys(t, "quorum_standby")
	console("PAUSE")
	defer console("RESUME")
	pgrun(t, "switchover.yml", "-i", c.Inventory()).says(t, "somebody else has paused this PgBouncer")
	if state := console("SHOW STATE"); !strings.Contains(state, "paused|yes") {
		t.Errorf("the pause has ended:\n%s", state)
	}
	timer := on(t, lb, "systemctl", "show", "--property=ActiveState", "--value", "pgrun-release-clients.timer")
	if timer != "inactive" {
		t.Errorf("the timer that ends a pause is %s", timer)
	}
}

// removeLeader takes the leader out of the cluster and the inventory while a client writes.
func removeLeader(t *testing.T, c *cluster) {
	c.standbys(t, "quorum_standby")
	goes := c.leader(t)
	w := c.write(t, "removal")
	pgrun(t, "remove-node.yml", "-i", c.Inventory(), "-e", "host="+goes.Name).want(t, 0).says(t, "the data stays in")
	w.flows(t, time.Minute)
	w.end(t, "removal of the leader", 10*time.Second)

	all := []string{"db1: {}", "db2: {}", "db3: {}"}
	others := slices.DeleteFunc(slices.Clone(all), func(entry string) bool { return entry == goes.Name+": {}" })
	c.rewrite(t, fmt.Sprintf("    %s: {ansible_host: %s}\n", goes.Name, goes.Address), "",
		strings.Join(all, ", "), strings.Join(others, ", "))
	c.site(t).want(t, 0)
	c.site(t).unchanged(t, len(c.Hosts)-1)
	members, err := c.Members(t.Context())
	must(t, err)
	if len(members) != 2 || slices.ContainsFunc(members, func(m lab.Member) bool { return m.Name == goes.Name }) {
		t.Errorf("members without %s: %+v", goes.Name, members)
	}
	c.connects(t, time.Minute)
	pgrun(t, "status", "-i", c.Inventory()).want(t, 0)
}
