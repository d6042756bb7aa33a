//go:build integration

package backups

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestRestoreToAMoment restores to just before commands that take effect before their commit, and checks that unusable
// restored data is refused.
func TestRestoreToAMoment(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "moment", Ready: true, Hosts: []string{"db1", "db2", "backup1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(strings.NewReplacer(
		"    backup1: {ansible", "    db2: {ansible_host: 10.0.0.12}\n    backup1: {ansible",
		"postgres: {hosts: {db1: {}}}", "postgres: {hosts: {db1: {}, db2: {}}}",
		"      roles:",
		"      tablespaces: [{name: spare, location: /srv/spare}, {name: fast, location: /srv/fast}]\n      roles:",
	).Replace(slowlab.OneMemberInventory))))
	c.Site(t).Want(t, 0)
	t.Run("copies", func(t *testing.T) { restoreCopies(t, c) })
	t.Run("within DROP DATABASE", func(t *testing.T) { restoreWithinDrop(t, c) })
	t.Run("before DROP DATABASE", func(t *testing.T) { restoreBeforeDrop(t, c) })
	t.Run("another ICU", func(t *testing.T) { restoreStaleIndex(t, c) })
}

// psqlIn runs each command in a transaction of its own.
func psqlIn(t *testing.T, h *lab.Host, database string, commands ...string) string {
	t.Helper()
	argv := []string{"runuser", "-u", "postgres", "--", "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-d", database}
	for _, command := range commands {
		argv = append(argv, "-c", command)
	}
	return harness.Exec(t, h, argv...)
}

func restoreOrders(c *harness.Cluster, variables ...string) []string {
	args := []string{"restore.yml", "-i", c.Inventory(), "-e", "consent=orders"}
	for _, variable := range variables {
		args = append(args, "-e", variable)
	}
	return args
}

func restoreCopies(t *testing.T, c *harness.Cluster) {
	leader := c.Leader(t)
	harness.SQL(t, leader, "CREATE DATABASE shop")
	psqlIn(t, leader, "shop", "CREATE TABLE items AS SELECT generate_series(1, 1000) AS id", "CREATE SEQUENCE ids",
		"SELECT setval('ids', 1000)", "CREATE SUBSCRIPTION feed CONNECTION '' PUBLICATION p WITH (connect = false)",
		"ALTER SUBSCRIPTION feed SET (slot_name = NONE)",
		"SELECT pg_replication_origin_advance('pg_' || oid, '0/7000') FROM pg_subscription", "SELECT txid_current()")
	for _, x := range []struct{ database, command, query, want string }{
		{"shop", "SELECT setval('ids', 1)", "SELECT nextval('ids')", "1001"},
		{"shop", "DROP SUBSCRIPTION feed", "SELECT remote_lsn FROM pg_replication_origin_status", "0/7000"},
		{"app", "DROP TABLESPACE spare", "CREATE TABLE there () TABLESPACE spare; SELECT count(*) FROM there", "0"},
		{"app", "ALTER DATABASE shop SET TABLESPACE fast", `SELECT count(*) FROM pg_tablespace t,
			pg_tablespace_databases(t.oid) WHERE spcname = 'fast'`, "0"},
		{"app", "DROP DATABASE shop", "SELECT count(*) FROM items", "1000"},
	} {
		moment := time.Now()
		psqlIn(t, leader, x.database, x.command)
		t.Run(x.command, func(t *testing.T) {
			defer func() { harness.Run(t, "restore-copy.yml", "-i", c.Inventory(), "-e", "end=true").Want(t, 0) }()
			restore := []string{"restore-copy.yml", "-i", c.Inventory(), "-e", harness.TimeTarget(moment)}
			if x.command == "DROP DATABASE shop" {
				harness.Run(t, append(restore, "--check")...).Want(t, harness.ExitWouldChange)
				harness.Run(t, restore...).Want(t, 0).Show(t, "restore-copy-end")
			} else {
				harness.Run(t, restore...).Want(t, 0)
			}
			if got := psqlIn(t, c.Host("backup1"), "host=/var/lib/pgbackrest/copy dbname=shop", x.query); got != x.want {
				t.Errorf("%s: %q, want %q", x.query, got, x.want)
			}
		})
	}
}

// checkRefusedWhileServing runs a restore that is refused before any member stops.
func checkRefusedWhileServing(t *testing.T, c *harness.Cluster, restore []string) harness.Result {
	t.Helper()
	starts := func() (all string) {
		for _, h := range c.Databases() {
			all += harness.SQL(t, h, "SELECT pg_postmaster_start_time()") + "\n"
		}
		return all
	}
	before := starts()
	refused := harness.Run(t, restore...).Want(t, harness.ExitRefused)
	if now := starts(); now != before {
		t.Errorf("the members were started at\n%sand now at\n%s", before, now)
	}
	return refused
}

func restoreWithinDrop(t *testing.T, c *harness.Cluster) {
	leader := c.Leader(t)
	psqlIn(t, leader, "app", "CREATE DATABASE doomed", "CREATE EXTENSION pg_walinspect")
	began := harness.SQL(t, leader, "SELECT pg_current_wal_lsn()")
	within := psqlIn(t, leader, "app", "DROP DATABASE doomed",
		"SELECT start_lsn FROM pg_get_wal_records_info('"+began+"', 'FF/0') WHERE resource_manager = 'Database'")
	checkRefusedWhileServing(t, c, restoreOrders(c, "lsn="+within)).WantOutput(t, "the database doomed is invalid")
	harness.Run(t, "restore-undo.yml", "-i", c.Inventory()).Want(t, 0)
}

// restoreBeforeDrop restores a dropped database that uses a dictionary file which only the leader has.
func restoreBeforeDrop(t *testing.T, c *harness.Cluster) {
	const stopwords = "/usr/share/postgresql/17/tsearch_data/ours.stop"
	leader, replica := c.Leader(t), c.Host("db2")
	if leader.Name == replica.Name {
		replica = c.Host("db1")
	}
	harness.Exec(t, leader, "touch", stopwords)
	harness.SQL(t, leader, "CREATE DATABASE store")
	psqlIn(t, leader, "app", "CREATE UNLOGGED TABLE sessions AS SELECT 1", "CREATE PUBLICATION orders",
		"CREATE SUBSCRIPTION prices CONNECTION '' PUBLICATION p WITH (connect = false)")
	psqlIn(t, leader, "store", "CREATE TABLE items AS SELECT generate_series(1, 1000) AS id",
		"CREATE TEXT SEARCH DICTIONARY ours (template = simple, stopwords = ours)")
	target := harness.TimeTarget(time.Now())
	restore := restoreOrders(c, target)
	psqlIn(t, leader, "app", "DROP DATABASE store",
		"SELECT pg_replication_origin_advance('pg_' || oid, '0/9000') FROM pg_subscription")

	harness.Run(t, "restore.yml", "-i", c.Inventory(), "-e", target, "--check").Want(t, harness.ExitWouldChange).
		Show(t, "restore-plan").WantOutput(t, "public.sessions in app").WantOutput(t, "prices in app").
		WantOutput(t, "orders in app")
	checkRefusedWhileServing(t, c, restore).WantOutput(t, "would not work on "+replica.Name).WantOutput(t, stopwords)
	harness.Exec(t, replica, "touch", stopwords)
	done := harness.Run(t, restore...).Want(t, 0).WantOutput(t, "the database store is new").
		WantOutput(t, "are disabled in the restored data: prices in app").WantOutput(t, "do not resend: prices in app")
	t.Logf("measured: restored in %s", done.Took.Round(time.Second))
	c.CheckHealthy(t)
	for _, h := range c.Databases() {
		if got := psqlIn(t, h, "store", "SELECT count(*) FROM items"); got != "1000" {
			t.Errorf("%s has %s rows, want 1000", h.Name, got)
		}
	}
	harness.Run(t, restoreOrders(c, "latest=true")...).Want(t, 0)
	if got := psqlIn(t, c.Leader(t), "store", "SELECT count(*) FROM items"); got != "1000" {
		t.Errorf("%s rows after a restore of all that was archived, want 1000", got)
	}
}

// restoreStaleIndex restores data whose catalogs record another version of a collation, as an old backup's do.
func restoreStaleIndex(t *testing.T, c *harness.Cluster) {
	const file = "SELECT pg_relation_filenode('words_pkey')"
	psqlIn(t, c.Leader(t), "app", `CREATE TABLE words (w text COLLATE "de-x-icu" PRIMARY KEY)`,
		"INSERT INTO words VALUES ('a')", "UPDATE pg_collation SET collversion = '1.0' WHERE collname = 'de-x-icu'")
	before := psqlIn(t, c.Leader(t), "app", file)
	harness.Run(t, restoreOrders(c, "latest=true")...).Want(t, 0).WantOutput(t, "the restore rebuilds 1 index")
	if after := psqlIn(t, c.Leader(t), "app", file); after == before {
		t.Error("the index was not rebuilt")
	}
	c.CheckHealthy(t)
}
