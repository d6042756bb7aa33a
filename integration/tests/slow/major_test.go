//go:build integration

package slow

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
	"github.com/pgrun/pgrun/integration/lab"
)

// slowTables each take a tenth of a second in the first pass of ANALYZE.
const slowTables = `CREATE FUNCTION slowly(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
  $$BEGIN PERFORM pg_sleep(0.1) WHERE current_setting('default_statistics_target') = '1'; RETURN n; END$$;
SELECT format('CREATE TABLE t%s AS SELECT 1 AS n; CREATE INDEX ON t%1$s (slowly(n))', i)
  FROM generate_series(1, 300) i \gexec
CREATE UNLOGGED TABLE carts AS SELECT 7 AS n;`

// slowIndexes makes indexes in a database. Every so many take the index check a second, as a large one does.
const slowIndexes = `\connect %s
CREATE FUNCTION compare(a int, b int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
  $$BEGIN PERFORM pg_sleep(2) WHERE current_setting('statement_timeout') = '1s'; RETURN btint4cmp(a, b); END$$;
CREATE OPERATOR CLASS slow FOR TYPE int USING btree AS OPERATOR 1 <, OPERATOR 3 =, FUNCTION 1 compare(int, int);
CREATE TABLE indexed AS SELECT generate_series(1, 2) n;
SELECT concat('CREATE INDEX i', i, ' ON indexed (n ', CASE mod(i, %[3]d) WHEN 0 THEN 'slow' END, ')')
  FROM generate_series(1, %[2]d) i \gexec
`

// dripBundle replaces the new catalogs, as they reach a replica, by a pipe that gives them in 20 s and never ends.
const dripBundle = `until test -f $PART; do sleep 0.02; done
mv $PART /tmp/bundle; mkfifo -m 644 $PART; exec >$PART
for i in $(seq 20); do split -n $i/20 /tmp/bundle; sleep 1; done; sleep 120`

type slowUpgrade struct {
	*upgradelab.Upgrade
	leader, replica *lab.Host
}

// TestSlowMajorUpgrade has one upgrade that is refused, one that rolls back, and one that succeeds.
func TestSlowMajorUpgrade(t *testing.T) {
	t.Parallel()
	hosts := []string{"db1", "db2", "vote1"}
	c := harness.StartLab(t, lab.Config{Name: "slow-major", Extras: lab.Extras{Stage: "former"}, Hosts: hosts})
	u := slowUpgrade{Upgrade: &upgradelab.Upgrade{Cluster: c, ClusterName: "minimum", From: "15", To: c.Postgres()}}
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "bare-minimum")))
	u.SetVersion(t, u.From)
	c.Site(t).Want(t, 0)
	u.leader, u.replica = u.Leader(t), u.Replica(t)
	u.SetVersion(t, u.To)
	u.runRow(t, "slow census", u.checkSlowCensus)
	u.runRow(t, "frozen census", u.checkFrozenCensus)
	u.runRow(t, "frozen replay", u.checkFrozenReplay)
	u.AppSQL(t, u.leader, slowTables)
	u.runRow(t, "slow replay and frozen pg_upgrade", u.checkRollback)
	u.runRow(t, "pg_upgrade, replica sync, analyze and index check", u.checkUpgrade)
}

// runRow gives each row its own client, since one writes for ten minutes at most.
func (u slowUpgrade) runRow(t *testing.T, name string, row func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		e := u.PrintedEndpoint(t)
		e.Patience = 0
		w := harness.WriteTo(t, e, name)
		row(t)
		w.AwaitWrites(t, time.Minute)
		w.Finish(t, name, 2*time.Minute)
	})
}

func (u slowUpgrade) start(t *testing.T, more ...string) *slowlab.Run {
	return slowlab.Start(t, u.Args("major-upgrade.yml", more...)...)
}

// lockTable holds a lock until release is called or the test ends.
func lockTable(t *testing.T, h *lab.Host, database, table string) (release func()) {
	holder := " FROM pg_stat_activity WHERE query ~ '^BEGIN; LOCK' AND wait_event = 'PgSleep' AND datname = '" +
		database + "'"
	harness.Exec(t, h, "systemd-run", "--collect", "--uid=postgres", "psql", "-d", database, "-c",
		"BEGIN; LOCK "+table+"; SELECT pg_sleep(300)")
	harness.AwaitAnswer(t, h, "postgres", "SELECT count(*)"+holder, "1")
	release = sync.OnceFunc(func() {
		_, err := h.Exec(context.WithoutCancel(t.Context()), "runuser", "-u", "postgres", "--", "psql", "-c",
			"SELECT pg_terminate_backend(pid)"+holder)
		harness.Must(t, err)
	})
	t.Cleanup(release)
	return release
}

func (u slowUpgrade) checkSlowCensus(t *testing.T) {
	var releases []func()
	for _, database := range []string{"app", "postgres", "template1"} {
		releases = append(releases, lockTable(t, u.leader, database, "pg_ts_dict"))
	}
	r := u.start(t, "--check")
	r.AwaitGauge(t, "catalog snapshot")
	tick := time.Tick(7500 * time.Millisecond) // in all, less than the lock_timeout of pgrun's sessions
	for _, release := range releases {
		<-tick
		release()
	}
	r.AwaitOutlasted(t, "catalog snapshot")
	r.Wait(t).Want(t, harness.ExitWouldChange)
}

func (u slowUpgrade) checkFrozenCensus(t *testing.T) {
	// Once autovacuum has analyzed a catalog, a login waits for this lock too, and the client logs in to verify.
	release := lockTable(t, u.leader, "app", "pg_ts_dict")
	defer release()
	u.start(t, "-e", "rehearse=true").WantStandstill(t, 2, "catalog snapshot made no progress",
		"waits for a lock")
}

const (
	upgradeReplayer = "^postgres: minimum: startup"
	upgradeRestorer = "^[^ ]*/pg_restore .*template1.*_[0-9]{5}.custom" // of the database app
)

// freezeReplay pauses replay first, so that the process holds no lock. Patroni would resume it.
func (u slowUpgrade) freezeReplay(t *testing.T) (thaw func()) {
	harness.SQL(t, u.replica, "SELECT pg_wal_replay_pause(), pg_sleep(0.2)")
	thaw = slowlab.Freeze(t, u.replica, upgradeReplayer)
	harness.SQL(t, u.replica, "SELECT pg_sleep(1), pg_wal_replay_resume()")
	return thaw
}

func (u slowUpgrade) checkFrozenReplay(t *testing.T) {
	u.freezeReplay(t)
	r := u.start(t)
	r.AwaitGauge(t, "WAL to replay")
	began := time.Now()
	r.Wait(t).Want(t, harness.ExitRefused).WantMentions(t, "WAL to replay on "+u.replica.Name+" does not shrink")
	harness.CheckGap(t, "the refusal", time.Since(began), slowlab.Timeout)
}

func (u slowUpgrade) checkRollback(t *testing.T) {
	thaw := u.freezeReplay(t)
	u.AppSQL(t, u.leader, "CREATE TABLE bulk AS SELECT generate_series(1, 3000000)")
	r := u.start(t)
	r.AwaitGauge(t, "WAL to replay")
	lift := slowlab.Starve(t, u.replica, upgradeReplayer, 15*time.Millisecond)
	thaw()
	slowlab.Freeze(t, u.leader, upgradeRestorer)
	r.AwaitOutlasted(t, "WAL to replay")
	u.AppSQL(t, u.leader, "DROP TABLE bulk") // the leader still accepts writes
	lift()
	r.WantStandstill(t, 2, "pg_upgrade made no progress", "a signal has stopped", "was rolled back")
	u.wantVersion(t, u.From)
}

func (u slowUpgrade) checkUpgrade(t *testing.T) {
	r := u.start(t)
	r.Await(t, "the end of the rehearsal", func() bool {
		return len(r.Select(func(e slowlab.Event) bool { return e.Action == "major-begin" })) > 0
	})
	lift := slowlab.Starve(t, u.leader, upgradeRestorer, 20*time.Millisecond)
	r.Await(t, "pg_upgrade creating relations for longer than the timeout", func() bool {
		all := r.Select(func(e slowlab.Event) bool {
			return e.Step == "pg_upgrade --link" && e.Figures["total"] >= 600 && e.Figures["done"] > 0
		})
		last := len(all) - 1
		return last > 0 && all[last].At.Sub(all[0].At) > slowlab.Timeout &&
			all[last].Figures["done"] > all[0].Figures["done"]
	})
	harness.Exec(t, u.replica, "systemd-run", "--collect", "--nice=-20", "--property=RuntimeMaxSec=5min",
		"--setenv=PART=/var/lib/postgresql/"+u.To+"/minimum.upgrade/bundle.00000", "sh", "-ec", dripBundle)
	lift()

	r.AwaitGauge(t, "linking of files")
	harness.AwaitAnswer(t, u.leader, "postgres", harness.MajorVersionQuery, u.To)
	u.AppSQL(t, u.leader, fmt.Sprintf(slowIndexes, "postgres", 660, 30)+fmt.Sprintf(slowIndexes, "template1", 10, 1))
	r.AwaitOutlasted(t, "linking of files")
	thawLink := slowlab.Freeze(t, u.replica, "upgrade-unbundle")
	r.AwaitWarning(t, "linking of files", "a signal has stopped") // and the replica copies the leader
	thawLink()

	r.AwaitOutlasted(t, "rough ANALYZE")
	release := lockTable(t, u.leader, "app", "t1")
	r.AwaitWarning(t, "ANALYZE", "waits for a lock")
	release()

	r.AwaitGauge(t, "amcheck")
	thaw := slowlab.Freeze(t, u.leader, "^postgres: .*postgres template1 .local. SELECT")
	r.AwaitOutlasted(t, "amcheck")
	r.AwaitWarning(t, "amcheck", "a signal has stopped")
	thaw()
	if len(r.Select(func(e slowlab.Event) bool { return strings.Contains(e.Why, "database postgres were checked") })) > 0 {
		t.Error("the slow index check did not finish")
	}
	u.LogGap(t, r.Wait(t).Want(t, 0))
	u.wantVersion(t, u.To)
	harness.AwaitAnswer(t, u.leader, "app", "SELECT count(*) > 270 FROM pg_stats WHERE attname = 'slowly'", "t")
}

func (u slowUpgrade) wantVersion(t *testing.T, major string) {
	for _, h := range u.Databases() {
		harness.AwaitAnswer(t, h, "app", "SELECT current_setting('server_version_num')::int / 10000 FROM t300", major)
	}
	harness.AwaitAnswer(t, u.leader, "app", "SELECT n FROM carts", "7")
}
