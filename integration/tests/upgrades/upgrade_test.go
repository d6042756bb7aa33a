//go:build integration

package upgrades

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
	"github.com/pgrun/pgrun/integration/lab"
)

type upgradeStep struct {
	name string
	do   func(*testing.T, *upgradelab.Upgrade)
}

func runSteps(t *testing.T, u *upgradelab.Upgrade, steps ...upgradeStep) {
	for _, step := range steps {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, u) }) {
			return // later steps depend on this one
		}
	}
}

// TestMajorUpgrade upgrades the production example from 15 to 17, rolls back, and upgrades again.
func TestMajorUpgrade(t *testing.T) {
	t.Parallel()
	u := deployFormerMajor(t, lab.Config{Name: "major", Hosts: strings.Fields("db1 db2 db3 lb1 lb2 backup1 mon1")},
		"production")
	runSteps(t, u,
		upgradeStep{"bad input", checkBadInput}, upgradeStep{"rehearsal", checkRehearsal},
		upgradeStep{"pgBackRest fails", failRepointing},
		upgradeStep{"upgrade", runUpgrade}, upgradeStep{"rollback replica", checkRollbackReplica},
		upgradeStep{"undo", rollBack}, upgradeStep{"upgrade again", upgradeUnequalReplica},
		upgradeStep{"finish", finishUpgrade}, upgradeStep{"backups", checkBackups},
		upgradeStep{"failover", func(t *testing.T, u *upgradelab.Upgrade) { scenario.FailoverUnderLoad(t, u.Cluster) }},
	)
}

// TestMajorUpgradeNewest upgrades the reference example from 17 to 18, with a logical slot and with clients paused at
// the poolers.
func TestMajorUpgradeNewest(t *testing.T) {
	t.Parallel()
	u := deployFormerMajor(t, lab.Config{Name: "major-newest", Release: "forky",
		Hosts: strings.Fields("db1 db2 db3 lb1 lb2")},
		"reference")
	// From PostgreSQL 17 on, pg_upgrade itself keeps part of a subscription's state.
	harness.Exec(t, u.Host("db3"), "sh", "-c", "DEBIAN_FRONTEND=noninteractive apt-get install -y postgresql-"+u.To)
	publisher := fixturelab.StartExternalServer(t, u.Host("db3"))
	u.AppSQL(t, u.Leader(t), "CREATE SCHEMA live; CREATE TABLE live.feed (id bigint PRIMARY KEY, payload text)")
	publisher.StartFeed(t, u.Leader(t))
	runSteps(t, u, upgradeStep{"all at once", upgradeAtOnce}, upgradeStep{"finished", checkFinished})
	publisher.AwaitFeed(t, u.Databases()...)
}

// upgradeSchema includes three extensions that the upgrade must update: a trusted one, one that must move to another
// schema for the update, and one that can stay in its schema.
const upgradeSchema = `SET ROLE app;
SELECT format('CREATE TABLE t%s AS SELECT generate_series(1, 500) AS n', n), format('CREATE INDEX ON t%s (n)', n)
  FROM generate_series(1, 200) n \gexec
CREATE TABLE apart TABLESPACE fast AS SELECT md5(n::text) AS word FROM generate_series(1, 50000) n;
CREATE INDEX ON apart USING gin (word gin_trgm_ops) TABLESPACE fast;
CREATE UNLOGGED TABLE unlogged (n int PRIMARY KEY);
INSERT INTO unlogged SELECT generate_series(1, 1000);
SELECT lo_from_bytea(4711, 'a large object');
CREATE EXTENSION ltree;
RESET ROLE;
CREATE EXTENSION pg_buffercache;
CREATE SCHEMA closed;
CREATE EXTENSION pageinspect SCHEMA closed;
`

// deployFormerMajor deploys an example on the previous major version, with 200 tables, an extension, a tablespace, an
// unlogged table and a separate WAL directory.
func deployFormerMajor(t *testing.T, config lab.Config, example string) *upgradelab.Upgrade {
	t.Helper()
	c := harness.StartLab(t, config)
	from, err := c.OfferFormerPostgres(t.Context())
	harness.Must(t, err)
	u := &upgradelab.Upgrade{Cluster: c, ClusterName: example, From: from, To: c.Postgres()}
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(harness.ReadExample(t, example))))
	c.RewriteInventory(t, "{max_connections: 200}\n", `{max_connections: 200, wal_level: logical}
          wal_dir: /srv/wal
          extensions: [{name: pg_trgm}]
          tablespaces: [{name: fast, location: /srv/fast/app, owner: app}]
`)
	u.SetVersion(t, u.From)
	c.Site(t).Want(t, 0)
	u.AppSQL(t, c.Leader(t), upgradeSchema)
	c.AwaitMembers(t, time.Minute)
	return u
}

// checkServing checks that the leader runs the given major version and has all the data.
func checkServing(t *testing.T, u *upgradelab.Upgrade, major, unlogged string) {
	t.Helper()
	got := u.AppSQL(t, u.Leader(t),
		`SELECT current_setting('server_version_num')::int / 10000, (SELECT count(*) FROM t200),
  (SELECT count(*) FROM apart WHERE word LIKE '%abc%'), (SELECT count(*) FROM unlogged), length(lo_get(4711))`)
	if !regexp.MustCompile(`^` + major + `\|500\|[1-9]\d\d\|` + unlogged + `\|14$`).MatchString(got) {
		t.Errorf("version, rows, rows in the tablespace, unlogged rows, large object: %s; want %s and %s", got, major,
			unlogged)
	}
}

func checkBadInput(t *testing.T, u *upgradelab.Upgrade) {
	w := u.StartWriting(t, "refused")
	u.SetVersion(t, "99")
	u.Run(t).Want(t, harness.ExitBadInput).WantOutput(t, "postgres_version")
	u.SetVersion(t, u.To)
	u.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "major-upgrade.yml")
	u.Run(t, "--limit", "db1").Want(t, harness.ExitBadInput)
	harness.Run(t, "major-upgrade.yml", "-i", u.Inventory()).Want(t, harness.ExitBadInput).WantOutput(t,
		"needs your consent")
	u.Run(t, "--check").Want(t, harness.ExitWouldChange).WantOutput(t, "stays stopped on PostgreSQL "+u.From)
	harness.Exec(t, u.Host("db1"), "test", "!", "-e", "/usr/lib/postgresql/"+u.To+"/bin/postgres")

	down := u.Replica(t)
	harness.Exec(t, down, "systemctl", "stop", "patroni")
	u.Run(t).Want(t, harness.ExitRefused).WantOutput(t, "the REST API of "+down.Name+" does not respond")
	harness.Exec(t, down, "systemctl", "start", "patroni")
	u.AwaitMembers(t, time.Minute)
	checkLagRefused(t, u)
	checkOpenRestoreRefused(t, u)
	w.Finish(t, "refusals", 10*time.Second)
}

// checkRehearsal checks that a rehearsal reports all problems at once, and passes when they are fixed.
func checkRehearsal(t *testing.T, u *upgradelab.Upgrade) {
	w, leader := u.StartWriting(t, "rehearsed"), u.Leader(t)
	u.AppSQL(t, leader, `CREATE EXTENSION adminpack; CREATE TABLE procs (p regproc);
ALTER SYSTEM SET vacuum_defer_cleanup_age = 1;
SELECT pg_create_logical_replication_slot('cdc', 'pgoutput');`)
	rehearse := []string{"major-upgrade.yml", "-i", u.Inventory(), "-e", "rehearse=true"}
	r := harness.Run(t, rehearse...).Want(t, harness.ExitRefused)
	for _, problem := range []string{"extension adminpack", "vacuum_defer_cleanup_age", "reg*", "logical slot cdc"} {
		r.WantOutput(t, problem)
	}
	r.WantOutput(t, "for the same reason as")
	u.AppSQL(t, leader, `DROP EXTENSION adminpack; DROP TABLE procs; SELECT pg_drop_replication_slot('cdc');
ALTER SYSTEM RESET vacuum_defer_cleanup_age;`)
	harness.Run(t, rehearse...).Want(t, 0).WantOutput(t, "passed, and predicts")
	u.Run(t, "--max-outage", "1s").Want(t, harness.ExitRefused).WantMentions(t, "--max-outage allows 1s")
	checkServing(t, u, u.From, "1000")
	w.Finish(t, "rehearsals", 10*time.Second)
	if w.Ledger.Errors > 0 {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
}

// listInodes returns the inode of one table's file on each member.
func listInodes(t *testing.T, u *upgradelab.Upgrade, members []*lab.Host) map[string]string {
	all := map[string]string{}
	for _, h := range members {
		file := u.AppSQL(t, h, "SELECT current_setting('data_directory') || '/' || pg_relation_filepath('apart')")
		all[h.Name] = harness.Exec(t, h, "stat", "--format=%i", file)
	}
	return all
}

func runUpgrade(t *testing.T, u *upgradelab.Upgrade) { upgradeCopying(t, u, "") }

// upgradeCopying upgrades two members. Each must hard-link its files, except the member named by copied, which must be
// reinitialized.
func upgradeCopying(t *testing.T, u *upgradelab.Upgrade, copied string) {
	u.SetVersion(t, u.To)
	u.AppSQL(t, u.Leader(t), "INSERT INTO unlogged SELECT generate_series(1, 1000) ON CONFLICT DO NOTHING")
	w, before := u.StartWriting(t, fmt.Sprint("upgraded_", time.Now().Unix())), listInodes(t, u, u.Databases())
	u.BeforeUpgrade = time.Now()
	r := u.Run(t).Want(t, 0).WantOutput(t, "as the rollback replica")
	u.LogGap(t, r)
	if copied != "" {
		r.WantOutput(t, copied+" will be reinitialized")
	}
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "major upgrade", upgradelab.MaxGap)
	checkServing(t, u, u.To, "1000")
	after := listInodes(t, u, u.RunningVersion(t))
	for name, inode := range after {
		if inode != before[name] && name != copied || len(after) != 2 {
			t.Errorf("two members should run, and only %q be reinitialized: inodes %v, before %v", copied, after, before)
		}
	}
	checkIntegrity(t, u, u.RunningVersion(t))
}

// checkIntegrity checks that pg_amcheck finds no corruption, the extensions are updated, and the statistics are
// rebuilt.
func checkIntegrity(t *testing.T, u *upgradelab.Upgrade, members []*lab.Host) {
	t.Helper()
	if got := u.AppSQL(t, u.Leader(t), `CREATE EXTENSION IF NOT EXISTS amcheck;
SELECT (SELECT count(*) FROM pg_available_extensions WHERE installed_version <> default_version),
  (SELECT count(*) FROM pg_stats WHERE tablename = 't200'),
  to_regclass('public.pg_buffercache') IS NOT NULL`); !strings.HasSuffix(got, "0|1|t") {
		t.Errorf("outdated extensions, statistics, whether an extension has moved back: %s", got)
	}
	for _, h := range members {
		harness.Eventually(t, time.Minute, func(ctx context.Context) error {
			_, err := h.Exec(ctx, "runuser", "-u", "postgres", "--", "/usr/lib/postgresql/"+u.To+"/bin/pg_amcheck",
				"--heapallindexed", "app")
			return err
		})
	}
}

func checkRollbackReplica(t *testing.T, u *upgradelab.Upgrade) {
	// until Prometheus drops the rollback replica's targets
	harness.Eventually(t, 2*time.Minute, func(context.Context) error {
		if r := harness.Run(t, "status", "-i", u.Inventory()); r.Code != 0 {
			return fmt.Errorf("status: %s", r.Stdout)
		}
		return nil
	})
	harness.Run(t, "status", "-i", u.Inventory()).WantOutput(t, "is stopped on PostgreSQL "+u.From)
	u.Site(t).WantUnchanged(t, len(u.Hosts))
	u.Run(t).WantUnchanged(t, len(u.Hosts))
	harness.Run(t, "backup.yml", "-i", u.Inventory()).Want(t, 0)
	harness.Run(t, "restore-copy.yml", "-i", u.Inventory(), "-e", "latest=true").Want(t, 0)
	harness.Run(t, "restore-copy.yml", "-i", u.Inventory(), "-e", "end=true").Want(t, 0)
	harness.Run(t, "switchover.yml", "-i", u.Inventory()).Want(t, 0)
	harness.Run(t, u.Args("restore.yml", "-e", "latest=true")...).Want(t, harness.ExitRefused).WantOutput(t, "finish=true")
	if n := len(u.RunningVersion(t)); n != 2 {
		t.Errorf("%d members run", n)
	}
}

func rollBack(t *testing.T, u *upgradelab.Upgrade) {
	u.AppSQL(t, u.Leader(t), "CREATE TABLE since_the_upgrade ()")
	harness.Run(t, u.Args("major-upgrade-undo.yml")...).Want(t, harness.ExitRefused).WantOutput(t,
		"set postgres_version: "+u.From)
	u.SetVersion(t, u.From)
	harness.Run(t, "major-upgrade-undo.yml", "-i", u.Inventory(), "--check").Want(t, harness.ExitWouldChange).
		WantOutput(t, "everything written since")
	harness.Run(t, u.Args("major-upgrade-undo.yml", harness.NoOutage)...).WantOutageRefused(t)
	harness.Run(t, u.Args("major-upgrade-undo.yml")...).Want(t, 0)
	u.AwaitMembers(t, 2*time.Minute)
	checkServing(t, u, u.From, "0")
	if got := u.AppSQL(t, u.Leader(t), "SELECT to_regclass('since_the_upgrade') IS NULL"); got != "t" {
		t.Error("a table created after the upgrade survived the rollback")
	}
	u.Site(t).WantUnchanged(t, len(u.Hosts))
	harness.Run(t, "backup.yml", "-i", u.Inventory()).Want(t, 0)
}

func finishUpgrade(t *testing.T, u *upgradelab.Upgrade) {
	w := u.StartWriting(t, "finished")
	u.Run(t, "-e", "finish=true").Want(t, 0)
	w.Finish(t, "finish", 10*time.Second)
	checkFinished(t, u)
}

// checkFinished checks that all members run the new version, and that no files of the old one are left.
func checkFinished(t *testing.T, u *upgradelab.Upgrade) {
	u.AwaitMembers(t, 2*time.Minute)
	checkIntegrity(t, u, u.Databases())
	for _, h := range u.Databases() {
		left := harness.Exec(t, h, "sh", "-c", `find /var/lib/postgresql/$0 /srv/wal/$0 -mindepth 1 -maxdepth 1;
			find /srv/fast/app /var/lib/postgresql /var/lib/pgrun -maxdepth 2 -name "PG_$0_*" -o -name '*upgrade*'`, u.From)
		if left != "" {
			t.Errorf("%s still has %s", h.Name, left)
		}
	}
	u.Site(t).WantUnchanged(t, len(u.Hosts))
	u.SetVersion(t, u.From)
	u.Run(t).Want(t, harness.ExitRefused).WantOutput(t, "cannot be downgraded")
	u.SetVersion(t, u.To)
}

// checkBackups restores a backup from before the upgrade as a copy, and one from after the upgrade in place.
func checkBackups(t *testing.T, u *upgradelab.Upgrade) {
	before := harness.TimeTarget(u.BeforeUpgrade)
	harness.Run(t, u.RestoreArgs(before)...).Want(t, harness.ExitRefused).WantOutput(t, "is from PostgreSQL "+u.From)
	copied := harness.Run(t, "restore-copy.yml", "-i", u.Inventory(), "-e", before).Want(t, 0)
	socket := regexp.MustCompile(`-h (\S+/copy)`).FindStringSubmatch(copied.Stdout)
	if socket == nil {
		t.Fatalf("no socket in %s", copied.Stdout)
	}
	got := harness.Exec(t, u.Host("backup1"), "runuser", "-u", "postgres", "--", "psql", "-XAt", "-h", socket[1], "-d",
		"app", "-c",
		"SELECT current_setting('server_version_num')::int / 10000, count(*) FROM apart")
	if got != u.From+"|50000" {
		t.Errorf("version and rows of the copy: %s", got)
	}
	harness.Run(t, "restore-copy.yml", "-i", u.Inventory(), "-e", "end=true").Want(t, 0)
	scenario.BackupAndRestore(t, u.Cluster)
}

// upgradeAtOnce upgrades without a rollback replica. A permanent logical slot must survive, and clients of the poolers
// must get no error.
func upgradeAtOnce(t *testing.T, u *upgradelab.Upgrade) {
	u.RewriteInventory(t, "          rto: norm\n",
		"          rto: norm\n          slots: {cdc: {database: postgres, plugin: pgoutput}}\n")
	u.Site(t).Want(t, 0)
	u.AwaitMembers(t, time.Minute)
	u.SetVersion(t, u.To)
	w := writeThroughPoolers(t, u, "held")
	// Debian testing can lag behind stable: 17.12 sets an option on each column that 18.6 rejects.
	u.AppSQL(t, u.Leader(t), "UPDATE pg_attribute SET attoptions = NULL WHERE attoptions::text LIKE '{pg_attver=%'")
	u.Run(t, "-e", "rehearse=true").Want(t, harness.ExitRefused).WantOutput(t, "no client reads the logical slot cdc")
	harness.Exec(t, u.Leader(t), "systemd-run", "--collect", "--uid=postgres", "/usr/lib/postgresql/"+u.From+
		"/bin/pg_recvlogical",
		"--dbname=postgres", "--slot=cdc", "--start", "--no-loop", "--file=/tmp/cdc", "--status-interval=1",
		"--fsync-interval=1", "--option=proto_version=1", "--option=publication_names=none")
	r := u.Run(t, "-e", "finish=true").Want(t, 0)
	u.LogGap(t, r)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "major upgrade behind poolers", upgradelab.MaxGap)
	checkClientHeld(t, w, r)
	checkServing(t, u, u.To, "1000")
	if got := harness.SQL(t, u.Leader(t),
		"SELECT plugin FROM pg_replication_slots WHERE slot_name = 'cdc'"); got != "pgoutput" {
		t.Errorf("the slot: %q", got)
	}
}

func writeThroughPoolers(t *testing.T, u *upgradelab.Upgrade, table string) *harness.Traffic {
	e := u.Endpoint(t, 6432)
	e.Patience = 2 * harness.MaxHold
	return harness.WriteTo(t, e, table)
}

// checkClientHeld checks that a client of the poolers got no error, unless the outage was too long for the poolers to
// stay paused.
func checkClientHeld(t *testing.T, w *harness.Traffic, r harness.Result) {
	t.Helper()
	if w.Ledger.Errors > 0 && w.Ledger.Longest().Length() < harness.MaxHold &&
		!strings.Contains(r.Stdout, "clients would wait for") {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
}
