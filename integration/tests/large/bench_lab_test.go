//go:build integration

package large_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// The hosts share one machine's memory and disk, so they cannot have the sizes that each would choose.
const benchInventory = `all:
  vars:
    cluster: {name: production, postgres_version: 17, networks: [10.0.0.0/24]}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, members: true}
    pgbackrest: {cipher_pass: !file secrets/backups, processes: 0}
    patroni:
      synchronous_mode: "on"
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      parameters: {shared_buffers: 512MB, min_wal_size: 128MB, max_wal_size: 1GB}
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    backup1: {ansible_host: 10.0.0.31}
  children:
    etcd: {hosts: {backup1: {}}}
    postgres: {hosts: {db1: {}, db2: {}}}
    backup: {hosts: {backup1: {}}}
`

const (
	benchTableRows = 103000 // 62.5 MB with the index
	benchScratch   = "/var/lib/postgresql/bare"
	benchTimeout   = 5 * time.Minute
)

type benchLab struct {
	*harness.Cluster
	store      *lab.Host
	cores      int
	processes  int // in the inventory
	size       string
	tables     int
	changes    int  // how often 1 % of the rows were changed
	isBackedUp bool // no data was written since the last backup
	figures    map[benchKey]benchFigure
	runsLeft   int // of the row that is being measured
}

func startBenchLab(t *testing.T) *benchLab {
	t.Helper()
	c := harness.StartLab(t, lab.Config{Name: "large-bench", Ready: true, Hosts: []string{"db1", "db2", "backup1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(benchInventory)))
	c.Site(t).Want(t, 0)
	store := c.Host("backup1")
	cores, err := strconv.Atoi(harness.Exec(t, store, "nproc"))
	harness.Must(t, err)
	return &benchLab{Cluster: c, store: store, cores: min(cores, 64), figures: map[benchKey]benchFigure{}}
}

func (b *benchLab) findReplica(t *testing.T) *lab.Host {
	t.Helper()
	if b.Leader(t).Name == "db1" {
		return b.Host("db2")
	}
	return b.Host("db1")
}

// buildShellArgv runs a script as postgres, and without Debian's wrappers, whose start takes more CPU than a query.
func (b *benchLab) buildShellArgv(script string) []string {
	return []string{"runuser", "-u", "postgres", "--", "sh", "-ec", fmt.Sprintf(
		"PATH=/usr/lib/postgresql/%[1]s/bin:$PATH data=/var/lib/postgresql/%[1]s/production scratch=%s cores=%d\n%s",
		b.Postgres(), benchScratch, b.cores, script)}
}

func (b *benchLab) runShell(t *testing.T, h *lab.Host, script string) string {
	t.Helper()
	return harness.Exec(t, h, b.buildShellArgv(script)...)
}

// awaitRow returns the result of a query as soon as it has one.
func (b *benchLab) awaitRow(t *testing.T, h *lab.Host, query string) (row string) {
	t.Helper()
	harness.Eventually(t, benchTimeout, func(ctx context.Context) (err error) {
		if row, err = h.Exec(ctx, b.buildShellArgv(`psql -XAtqc "`+query+`"`)...); err != nil {
			return err
		}
		if row == "" {
			return fmt.Errorf("%s has no row for %s", h.Name, query)
		}
		return nil
	})
	return strings.TrimSpace(row)
}

func benchParseNumber(t *testing.T, text string) float64 {
	t.Helper()
	number, err := strconv.ParseFloat(text, 64)
	harness.Must(t, err)
	return number
}

// loadTables adds tables up to a number. They are frozen, so that no vacuum or hint bit changes them later.
func (b *benchLab) loadTables(t *testing.T, tables int) {
	t.Helper()
	leader := b.Leader(t)
	harness.AppSQL(t, leader, fmt.Sprintf(`COPY (SELECT i, 0, repeat(encode(sha512(int4send(i)), 'hex'), 4)
		FROM generate_series(0, %d) i) TO '/tmp/rows' (FORMAT binary)`, benchTableRows-1))
	for ; b.tables < tables; b.tables++ {
		harness.AppSQL(t, leader, fmt.Sprintf(`SET synchronous_commit = local;
			CREATE TABLE t%[1]d (id int, version int, body text) WITH (autovacuum_enabled = off);
			COPY t%[1]d FROM '/tmp/rows' (FORMAT binary, FREEZE); ALTER TABLE t%[1]d ADD PRIMARY KEY (id)`, b.tables))
	}
	b.isBackedUp = false
	t.Logf("measured: %-5s has %s MB, on %d cores", b.size,
		harness.SQL(t, leader, "SELECT round(sum(pg_database_size(oid)) / 1e6) FROM pg_database"), b.cores)
}

// archiveWAL returns a position up to which the archive then has the leader's WAL.
func (b *benchLab) archiveWAL(t *testing.T) (lsn string) {
	t.Helper()
	leader := b.Leader(t)
	harness.SQL(t, leader, "CHECKPOINT")
	lsn = harness.SQL(t, leader, "SELECT pg_switch_wal()")
	b.awaitRow(t, leader, "SELECT 1 WHERE NOT EXISTS (SELECT FROM pg_ls_archive_statusdir() WHERE name ~ 'ready')")
	return lsn
}

func (b *benchLab) awaitSyncReplica(t *testing.T) {
	t.Helper()
	b.awaitRow(t, b.Leader(t), "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync' AND state = 'streaming'")
}

// awaitIdle keeps the work that an earlier row has left out of the next figure.
func (b *benchLab) awaitIdle(t *testing.T) {
	t.Helper()
	harness.Eventually(t, benchTimeout, func(ctx context.Context) error {
		_, err := b.store.Exec(ctx, "sh", "-c", "! systemctl list-units --state=activating,running | grep pgrun-backup@")
		return err
	})
	b.awaitSyncReplica(t)
	replica := b.findReplica(t)
	b.awaitRow(t, replica, "SELECT 1 WHERE pg_last_wal_replay_lsn() >= '"+b.archiveWAL(t)+"'")
	b.runShell(t, replica, "psql -Xqc CHECKPOINT; sync -f $data")
}

// ensureBackup leaves an idle cluster with a backup after which there is next to no WAL.
func (b *benchLab) ensureBackup(t *testing.T) {
	t.Helper()
	b.awaitIdle(t)
	if !b.isBackedUp {
		b.takeBackup(t, "full")
		b.awaitIdle(t)
	}
}

func (b *benchLab) setProcesses(t *testing.T, processes int) {
	t.Helper()
	b.RewriteInventory(t, fmt.Sprint("processes: ", b.processes), fmt.Sprint("processes: ", processes))
	b.processes = processes
	b.Site(t).Want(t, 0)
}

// runPlaybook logs the long steps, which show where the time goes.
func (b *benchLab) runPlaybook(t *testing.T, args ...string) {
	t.Helper()
	r := harness.Run(t, append(args, "-i", b.Inventory(), "--output", "json")...).Want(t, 0)
	for _, e := range r.Events {
		if e.Event == "step" && e.MS >= 500 {
			t.Logf("%6d ms %s %s: %s", e.MS, e.Host, e.Action, e.Step)
		}
	}
	t.Logf("%6d ms %s", r.Took.Milliseconds(), args[0])
}

// checkLastTable shows that a host has got the data whose copy was measured.
func (b *benchLab) checkLastTable(t *testing.T, h *lab.Host) {
	t.Helper()
	if b.tables > 0 {
		harness.AwaitAnswer(t, h, "app", fmt.Sprint("SELECT count(*) FROM t", b.tables-1), strconv.Itoa(benchTableRows))
	}
}
