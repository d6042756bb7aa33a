//go:build integration

package slow

import (
	"context"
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
	e := u.PrintedEndpoint(t)
	e.Patience = 0
	w := harness.WriteTo(t, e, "by_pgx")
	t.Run("slow census", u.checkSlowCensus)
	t.Run("frozen census", u.checkFrozenCensus)
	t.Run("frozen replay", u.checkFrozenReplay)
	u.AppSQL(t, u.leader, slowTables)
	t.Run("slow replay and frozen pg_upgrade", u.checkRollback)
	w.AwaitWrites(t, time.Minute)
	t.Run("slow pg_upgrade and slow and frozen analyze", u.checkUpgrade)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "throttled major upgrade", 2*time.Minute)
}

func (u slowUpgrade) start(t *testing.T, more ...string) *slowlab.Run {
	return slowlab.Start(t, u.Args("major-upgrade.yml", more...)...)
}

// lockTable holds a lock on the leader until release is called or the test ends.
func (u slowUpgrade) lockTable(t *testing.T, database, table string) (release func()) {
	holder := " FROM pg_stat_activity WHERE query ~ '^BEGIN; LOCK' AND wait_event = 'PgSleep' AND datname = '" +
		database + "'"
	harness.Exec(t, u.leader, "systemd-run", "--collect", "--uid=postgres", "psql", "-d", database, "-c",
		"BEGIN; LOCK "+table+"; SELECT pg_sleep(300)")
	harness.AwaitAnswer(t, u.leader, "postgres", "SELECT count(*)"+holder, "1")
	release = sync.OnceFunc(func() {
		_, err := u.leader.Exec(context.WithoutCancel(t.Context()), "runuser", "-u", "postgres", "--", "psql", "-c",
			"SELECT pg_terminate_backend(pid)"+holder)
		harness.Must(t, err)
	})
	t.Cleanup(release)
	return release
}

func (u slowUpgrade) checkSlowCensus(t *testing.T) {
	var releases []func()
	for _, database := range []string{"app", "postgres", "template1"} {
		releases = append(releases, u.lockTable(t, database, "pg_ts_dict"))
	}
	r := u.start(t, "--check")
	r.AwaitGauge(t, "census")
	for _, release := range releases {
		<-time.After(8 * time.Second)
		release()
	}
	r.AwaitOutlasted(t, "census")
	r.Wait(t).Want(t, harness.ExitWouldChange)
}

func (u slowUpgrade) checkFrozenCensus(t *testing.T) {
	u.lockTable(t, "app", "pg_ts_dict")
	u.start(t, "-e", "rehearse=true").WantStandstill(t, 2, "census made no progress", "waits for a lock")
}

const upgradeReplayer = "^postgres: minimum: startup"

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
	slowlab.Freeze(t, u.leader, "^postgres: .*postgres app .local. (CREATE|ALTER)")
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
	lift := slowlab.Starve(t, u.leader, "^[^ ]*/pg_restore .*template1.*_[0-9]{5}.custom", 20*time.Millisecond)
	r.Await(t, "pg_upgrade creating relations for longer than the timeout", func() bool {
		all := r.Select(func(e slowlab.Event) bool {
			return e.Step == "pg_upgrade --link" && e.Figures["total"] >= 600 && e.Figures["done"] > 0
		})
		last := len(all) - 1
		return last > 0 && all[last].At.Sub(all[0].At) > slowlab.Timeout &&
			all[last].Figures["done"] > all[0].Figures["done"]
	})
	lift()
	r.AwaitOutlasted(t, "rough ANALYZE of app")
	release := u.lockTable(t, "app", "t1")
	r.Await(t, "the standstill of ANALYZE", func() bool {
		return len(r.Select(func(e slowlab.Event) bool {
			return strings.Contains(e.Why, "ANALYZE of app made no progress") && strings.Contains(e.Why, "waits for a lock")
		})) > 0
	})
	release()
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
