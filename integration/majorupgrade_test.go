//go:build integration

package integration

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// upgradeGap is the longest time without writes, with 200 tables.
const upgradeGap = 30 * time.Second

// upgrading is a cluster that begins with the PostgreSQL of Debian's former release.
type upgrading struct {
	*cluster
	name, from, to string
	beforeUpgrade  time.Time
}

type upgradeStep struct {
	name string
	do   func(*upgrading, *testing.T)
}

func (u *upgrading) steps(t *testing.T, steps ...upgradeStep) {
	for _, step := range steps {
		if !t.Run(step.name, func(t *testing.T) { step.do(u, t) }) {
			return // the next rests on it
		}
	}
}

// TestMajorUpgrade takes production from 15 to 17, back, and there again.
func TestMajorUpgrade(t *testing.T) {
	t.Parallel()
	u := formerMajor(t, lab.Config{Name: "major", Hosts: strings.Fields("db1 db2 db3 lb1 lb2 backup1 mon1")}, "production")
	u.steps(t,
		upgradeStep{"bad input", (*upgrading).badInput}, upgradeStep{"rehearsal", (*upgrading).rehearsal},
		upgradeStep{"pgBackRest fails", (*upgrading).repointFails},
		upgradeStep{"upgrade", (*upgrading).upgrade}, upgradeStep{"a replica is kept", (*upgrading).kept},
		upgradeStep{"undo", (*upgrading).undo}, upgradeStep{"upgrade again", (*upgrading).unequal},
		upgradeStep{"finish", (*upgrading).finish}, upgradeStep{"backups", (*upgrading).backups},
		upgradeStep{"failover", func(u *upgrading, t *testing.T) { failoverUnderLoad(t, u.cluster) }},
	)
}

// TestMajorUpgradeNewest takes reference from 17 to 18, with a logical slot, and with clients that wait at the poolers.
func TestMajorUpgradeNewest(t *testing.T) {
	t.Parallel()
	u := formerMajor(t, lab.Config{Name: "major-newest", Release: "forky", Hosts: strings.Fields("db1 db2 db3 lb1 lb2")},
		"reference")
	u.steps(t, upgradeStep{"all at once", (*upgrading).atOnce}, upgradeStep{"finished", (*upgrading).finished})
}

// upgradeSchema has extensions that get outdated: a trusted one, one that must move for its update, and one that need
// not.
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

// formerMajor builds an example with 200 tables, an extension, a tablespace, an unlogged table and a disk for the WAL.
func formerMajor(t *testing.T, config lab.Config, example string) *upgrading {
	t.Helper()
	c := hosts(t, config)
	from, err := c.OfferFormerPostgres(t.Context())
	must(t, err)
	u := &upgrading{cluster: c, name: example, from: from, to: c.Postgres()}
	must(t, c.Describe(t.Context(), binary(t), laterBackups(string(read(t, "../playbooks/examples/"+example+".yml")))))
	c.rewrite(t, "{max_connections: 200}\n", `{max_connections: 200, wal_level: logical}
          wal_dir: /srv/wal
          extensions: [{name: pg_trgm}]
          tablespaces: [{name: fast, location: /srv/fast/app, owner: app}]
`)
	u.wants(t, u.from)
	c.site(t).want(t, 0)
	u.app(t, c.leader(t), upgradeSchema)
	c.whole(t, time.Minute)
	return u
}

var majorInInventory = regexp.MustCompile(`postgres_version: \d+`)

// wants writes a major version into the inventory.
func (u *upgrading) wants(t *testing.T, major string) {
	path := filepath.Join(u.Dir, "group_vars", "all.yml")
	write(t, path, majorInInventory.ReplaceAllString(string(read(t, path)), "postgres_version: "+major))
}

func (u *upgrading) app(t *testing.T, h *lab.Host, script string) string {
	t.Helper()
	out, err := h.Feed(t.Context(), strings.NewReader(script),
		"runuser", "-u", "postgres", "--", "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-d", "app")
	must(t, err)
	return strings.TrimSpace(out)
}

func (u *upgrading) args(playbook string, more ...string) []string {
	return append([]string{playbook, "-i", u.Inventory(), "-e", "consent=" + u.name}, more...)
}

func (u *upgrading) run(t *testing.T, more ...string) result {
	t.Helper()
	return pgrun(t, u.args("major-upgrade.yml", append(more, "--output", "json")...)...)
}

// serves holds when the leader has a major version and all the data.
func (u *upgrading) serves(t *testing.T, major, unlogged string) {
	t.Helper()
	got := u.app(t, u.leader(t), `SELECT current_setting('server_version_num')::int / 10000, (SELECT count(*) FROM t200),
  (SELECT count(*) FROM apart WHERE word LIKE '%abc%'), (SELECT count(*) FROM unlogged), length(lo_get(4711))`)
	if !regexp.MustCompile(`^` + major + `\|500\|[1-9]\d\d\|` + unlogged + `\|14$`).MatchString(got) {
		t.Errorf("version, rows, rows in the tablespace, unlogged rows, large object: %s; want %s and %s", got, major,
			unlogged)
	}
}

func (u *upgrading) replica(t *testing.T) *lab.Host {
	leader := u.leader(t)
	return slices.DeleteFunc(u.Databases(), func(h *lab.Host) bool { return h == leader })[0]
}

func (u *upgrading) badInput(t *testing.T) {
	w := u.write(t, "refused")
	u.wants(t, "99")
	u.run(t).want(t, wrongInput).says(t, "postgres_version")
	u.wants(t, u.to)
	u.site(t).want(t, gateRefused).says(t, "major-upgrade.yml")
	u.run(t, "--limit", "db1").want(t, wrongInput)
	pgrun(t, "major-upgrade.yml", "-i", u.Inventory()).want(t, wrongInput).says(t, "needs your consent")
	u.run(t, "--check").want(t, wouldChange).says(t, "stays stopped on PostgreSQL "+u.from)
	on(t, u.Host("db1"), "test", "!", "-e", "/usr/lib/postgresql/"+u.to+"/bin/postgres")

	down := u.replica(t)
	on(t, down, "systemctl", "stop", "patroni")
	u.run(t).want(t, gateRefused).says(t, "the REST API of "+down.Name+" does not answer")
	on(t, down, "systemctl", "start", "patroni")
	u.whole(t, time.Minute)
	u.lagIsRefused(t)
	u.openRestoreIsRefused(t)
	w.end(t, "refusals", 10*time.Second)
}

// rehearsal reports all problems at once.
func (u *upgrading) rehearsal(t *testing.T) {
	w, leader := u.write(t, "rehearsed"), u.leader(t)
	u.app(t, leader, `CREATE EXTENSION adminpack; CREATE TABLE procs (p regproc);
ALTER SYSTEM SET vacuum_defer_cleanup_age = 1;
SELECT pg_create_logical_replication_slot('cdc', 'pgoutput');`)
	rehearse := []string{"major-upgrade.yml", "-i", u.Inventory(), "-e", "rehearse=true"}
	r := pgrun(t, rehearse...).want(t, gateRefused)
	for _, problem := range []string{"extension adminpack", "vacuum_defer_cleanup_age", "reg*", "logical slot cdc"} {
		r.says(t, problem)
	}
	r.says(t, "for the same reason as")
	u.app(t, leader, `DROP EXTENSION adminpack; DROP TABLE procs; SELECT pg_drop_replication_slot('cdc');
ALTER SYSTEM RESET vacuum_defer_cleanup_age;`)
	pgrun(t, rehearse...).want(t, 0).says(t, "has passed, and predicts")
	u.serves(t, u.from, "1000")
	w.end(t, "rehearsals", 10*time.Second)
	if w.Ledger.Errors > 0 {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
}

// inodes are those of a table's file on all members.
func (u *upgrading) inodes(t *testing.T, members []*lab.Host) map[string]string {
	all := map[string]string{}
	for _, h := range members {
		file := u.app(t, h, "SELECT current_setting('data_directory') || '/' || pg_relation_filepath('apart')")
		all[h.Name] = on(t, h, "stat", "--format=%i", file)
	}
	return all
}

func (u *upgrading) running(t *testing.T) []*lab.Host {
	return slices.DeleteFunc(u.Databases(), func(h *lab.Host) bool {
		return on(t, h, "systemctl", "show", "--property=ActiveState", "--value", "patroni") != "active"
	})
}

func (u *upgrading) upgrade(t *testing.T) { u.upgradeCopying(t, "") }

// upgradeCopying upgrades two members. Each links its files, unless it is the one that must be copied.
func (u *upgrading) upgradeCopying(t *testing.T, copied string) {
	u.wants(t, u.to)
	u.app(t, u.leader(t), "INSERT INTO unlogged SELECT generate_series(1, 1000) ON CONFLICT DO NOTHING")
	w, before := u.write(t, fmt.Sprint("upgraded_", time.Now().Unix())), u.inodes(t, u.Databases())
	u.beforeUpgrade = time.Now()
	r := u.run(t).want(t, 0).says(t, "as the way back")
	u.logGap(t, r)
	if copied != "" {
		r.says(t, copied+" is copied anew")
	}
	w.flows(t, time.Minute)
	w.end(t, "major upgrade", upgradeGap)
	u.serves(t, u.to, "1000")
	after := u.inodes(t, u.running(t))
	for name, inode := range after {
		if inode != before[name] && name != copied || len(after) != 2 {
			t.Errorf("two members should run, and only %q be copied: inodes %v, before %v", copied, after, before)
		}
	}
	u.sound(t, u.running(t))
}

func (u *upgrading) logGap(t *testing.T, r result) {
	for _, e := range r.events {
		if e.Event == "report" || e.Event == "warning" && !ofTheLab.MatchString(e.Why) {
			t.Logf("measured: %s: %s (%d ms)", e.Event, e.Why, e.MS)
		}
		if e.Event == "step" && strings.HasPrefix(e.Action, "major-") && e.MS > 500 {
			t.Logf("%s %s: %d ms", e.Host, e.Step, e.MS)
		}
	}
}

// sound holds when pg_amcheck finds nothing, and the extension and the statistics are of the new version.
func (u *upgrading) sound(t *testing.T, members []*lab.Host) {
	t.Helper()
	if got := u.app(t, u.leader(t), `CREATE EXTENSION IF NOT EXISTS amcheck;
SELECT (SELECT count(*) FROM pg_available_extensions WHERE installed_version <> default_version),
  (SELECT count(*) FROM pg_stats WHERE tablename = 't200'),
  to_regclass('public.pg_buffercache') IS NOT NULL`); !strings.HasSuffix(got, "0|1|t") {
		t.Errorf("outdated extensions, statistics, whether an extension has moved back: %s", got)
	}
	for _, h := range members {
		eventually(t, time.Minute, func(ctx context.Context) error {
			_, err := h.Exec(ctx, "runuser", "-u", "postgres", "--", "/usr/lib/postgresql/"+u.to+"/bin/pg_amcheck",
				"--heapallindexed", "app")
			return err
		})
	}
}

func (u *upgrading) kept(t *testing.T) {
	eventually(t, 2*time.Minute, func(context.Context) error { // Prometheus forgets the kept replica's targets
		if r := pgrun(t, "status", "-i", u.Inventory()); r.code != 0 {
			return fmt.Errorf("status: %s", r.stdout)
		}
		return nil
	})
	pgrun(t, "status", "-i", u.Inventory()).says(t, "is stopped on PostgreSQL "+u.from)
	u.site(t).unchanged(t, len(u.Hosts))
	u.run(t).unchanged(t, len(u.Hosts))
	pgrun(t, "backup.yml", "-i", u.Inventory()).want(t, 0)
	pgrun(t, "restore-copy.yml", "-i", u.Inventory(), "-e", "latest=true").want(t, 0)
	pgrun(t, "restore-copy.yml", "-i", u.Inventory(), "-e", "end=true").want(t, 0)
	pgrun(t, "switchover.yml", "-i", u.Inventory()).want(t, 0)
	pgrun(t, u.args("restore.yml", "-e", "latest=true")...).want(t, gateRefused).says(t, "finish=true")
	if n := len(u.running(t)); n != 2 {
		t.Errorf("%d members run", n)
	}
}

func (u *upgrading) undo(t *testing.T) {
	u.app(t, u.leader(t), "CREATE TABLE since_the_upgrade ()")
	pgrun(t, u.args("major-upgrade-undo.yml")...).want(t, gateRefused).says(t, "write postgres_version: "+u.from)
	u.wants(t, u.from)
	pgrun(t, "major-upgrade-undo.yml", "-i", u.Inventory(), "--check").want(t, wouldChange).
		says(t, "all that was written since")
	pgrun(t, u.args("major-upgrade-undo.yml")...).want(t, 0)
	u.whole(t, 2*time.Minute)
	u.serves(t, u.from, "0")
	if got := u.app(t, u.leader(t), "SELECT to_regclass('since_the_upgrade') IS NULL"); got != "t" {
		t.Error("it has what was written since the upgrade")
	}
	u.site(t).unchanged(t, len(u.Hosts))
	pgrun(t, "backup.yml", "-i", u.Inventory()).want(t, 0)
}

func (u *upgrading) finish(t *testing.T) {
	w := u.write(t, "finished")
	u.run(t, "-e", "finish=true").want(t, 0)
	w.end(t, "finish", 10*time.Second)
	u.finished(t)
}

// finished holds when all members have the new version, and nothing is left of the old.
func (u *upgrading) finished(t *testing.T) {
	u.whole(t, 2*time.Minute)
	u.sound(t, u.Databases())
	for _, h := range u.Databases() {
		left := on(t, h, "sh", "-c", `find /var/lib/postgresql/$0 /srv/wal/$0 -mindepth 1 -maxdepth 1;
			find /srv/fast/app /var/lib/postgresql /var/lib/pgrun -maxdepth 2 -name "PG_$0_*" -o -name '*upgrade*'`, u.from)
		if left != "" {
			t.Errorf("%s still has %s", h.Name, left)
		}
	}
	u.site(t).unchanged(t, len(u.Hosts))
	u.wants(t, u.from)
	u.run(t).want(t, gateRefused).says(t, "cannot be downgraded")
	u.wants(t, u.to)
}

// backups restores one from before the upgrade beside the cluster, and one from after it in its place.
func (u *upgrading) backups(t *testing.T) {
	before := at(u.beforeUpgrade)
	pgrun(t, u.restore(before)...).want(t, gateRefused).says(t, "is of PostgreSQL "+u.from)
	copied := pgrun(t, "restore-copy.yml", "-i", u.Inventory(), "-e", before).want(t, 0)
	socket := regexp.MustCompile(`-h (\S+/copy)`).FindStringSubmatch(copied.stdout)
	if socket == nil {
		t.Fatalf("no socket in %s", copied.stdout)
	}
	got := on(t, u.Host("backup1"), "runuser", "-u", "postgres", "--", "psql", "-XAt", "-h", socket[1], "-d", "app", "-c",
		"SELECT current_setting('server_version_num')::int / 10000, count(*) FROM apart")
	if got != u.from+"|50000" {
		t.Errorf("version and rows of the copy: %s", got)
	}
	pgrun(t, "restore-copy.yml", "-i", u.Inventory(), "-e", "end=true").want(t, 0)
	backupAndRestore(t, u.cluster)
}

// atOnce keeps no replica. A permanent logical slot stays, and clients of the poolers get no error.
func (u *upgrading) atOnce(t *testing.T) {
	u.rewrite(t, "          rto: norm\n",
		"          rto: norm\n          slots: {cdc: {database: postgres, plugin: pgoutput}}\n")
	u.site(t).want(t, 0)
	u.whole(t, time.Minute)
	u.wants(t, u.to)
	w := u.pooled(t, "held")
	// Testing can lag behind the stable release: 17.12 gives each column an option that 18.6 refuses.
	u.app(t, u.leader(t), "UPDATE pg_attribute SET attoptions = NULL WHERE attoptions::text LIKE '{pg_attver=%'")
	u.run(t, "-e", "rehearse=true").want(t, gateRefused).says(t, "no client reads the logical slot cdc")
	on(t, u.leader(t), "systemd-run", "--collect", "--uid=postgres", "/usr/lib/postgresql/"+u.from+"/bin/pg_recvlogical",
		"--dbname=postgres", "--slot=cdc", "--start", "--no-loop", "--file=/tmp/cdc", "--status-interval=1",
		"--fsync-interval=1", "--option=proto_version=1", "--option=publication_names=none")
	r := u.run(t, "-e", "finish=true").want(t, 0)
	u.logGap(t, r)
	w.flows(t, time.Minute)
	w.end(t, "major upgrade behind poolers", upgradeGap)
	w.wasHeld(t, r)
	u.serves(t, u.to, "1000")
	if got := sql(t, u.leader(t), "SELECT plugin FROM pg_replication_slots WHERE slot_name = 'cdc'"); got != "pgoutput" {
		t.Errorf("the slot: %q", got)
	}
}

func (u *upgrading) pooled(t *testing.T, table string) *traffic {
	e := u.endpoint(t, 6432)
	e.Patience = 2 * longestHold
	return writeTo(t, e, table)
}

// wasHeld holds when a client of the poolers got no error, unless the machine was too slow for them to hold it.
func (w *traffic) wasHeld(t *testing.T, r result) {
	t.Helper()
	if w.Ledger.Errors > 0 && w.Ledger.Longest().Length() < longestHold && !strings.Contains(r.stdout, "they would wait") {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
}
