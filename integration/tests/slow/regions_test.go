//go:build integration

package slow

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// slowRegions is paris (db1) and its standby cluster milan (db4, db5).
type slowRegions struct{ *regionlab.Regions }

// TestSlowRegions builds a standby cluster, switches over to it, and then stops and starts it.
func TestSlowRegions(t *testing.T) {
	config := lab.Config{Name: "slow-regions", Extras: lab.Extras{Stage: "installed"}}
	r := slowRegions{regionlab.Start(t, config, "db1", "db4 db5")}
	if !t.Run("FirstCopy", r.checkFirstCopy) {
		r.Site(t).Want(t, 0)
	}
	t.Run("LastWAL", r.checkLastWAL)
	if !t.Run("Switchover", r.checkSwitchover) {
		r.Run(t, "region-switchover.yml", "-e", "to=milan").Want(t, 0)
	}
	leader, w := r.Sides["milan"].Leader(t), r.StartWriting(t, "during_stop")
	if !t.Run("ShutdownCheckpoint", func(t *testing.T) { r.checkStop(t, leader) }) {
		r.Run(t, "stop.yml", "-l", "milan", "-e", "consent=milan").Want(t, 0)
	}
	t.Run("CrashRecovery", func(t *testing.T) { r.checkStart(t, leader) })
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "a slow stop and start", 3*time.Minute)
}

func (r slowRegions) checkFirstCopy(t *testing.T) {
	const gauge = "copy by pg_basebackup"
	lift := slowlab.LimitRate(t, r.Host("db1"), 5432, 40_000) // the copy is compressed to about 4 MB
	run := slowlab.Start(t, r.Args("site.yml")...)
	run.AwaitGauge(t, gauge)
	harness.AwaitAnswer(t, r.Host("db1"), "app", "SELECT has_schema_privilege('app', 'public', 'CREATE')", "t")
	w := r.StartWriting(t, "during_copy")
	const program = "bin/pg_basebackup"
	thaw4, thaw5 := slowlab.Freeze(t, r.Host("db4"), program), slowlab.Freeze(t, r.Host("db5"), program)
	run.WantStandstill(t, 2, gauge, "a signal has stopped")
	thaw4()
	thaw5()

	run = slowlab.Start(t, r.Args("site.yml")...)
	run.AwaitOutlasted(t, gauge+" on db") // as the other member sees it
	if all := run.Readings(gauge); all[len(all)-1].Figures["total"] == 0 {
		t.Errorf("the copy has no total: %s", all[len(all)-1].Why)
	}
	lift()
	run.Wait(t).Want(t, 0)
	w.Finish(t, "the first copy", regionlab.SwitchoverGap)
}

func (r slowRegions) checkLastWAL(t *testing.T) {
	standby, w := r.AwaitStandbyLeader(t, "milan"), r.StartWriting(t, "during_abort")
	run := slowlab.Start(t, r.Args("region-switchover.yml", "-e", "to=milan")...)
	defer regionlab.FreezeAtShutdown(t, r.Host("db1"), standby)()
	run.Wait(t).Want(t, 2).
		WantMentions(t, "aborted with no data loss", "replay of the last WAL made no progress", "a signal has stopped")
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "an aborted switchover", slowlab.Timeout+regionlab.SwitchoverGap)
}

func (r slowRegions) checkSwitchover(t *testing.T) {
	const gauge, startup = "WAL to replay on milan", "^postgres: milan: startup"
	standby, w := r.AwaitStandbyLeader(t, "milan"), r.StartWriting(t, "during_switchover")
	args := r.Args("region-switchover.yml", "-e", "to=milan")
	thaw := slowlab.Freeze(t, standby, startup)
	harness.SQL(t, r.Host("db1"), "CREATE TABLE bulk AS SELECT generate_series(1, 1600000) n")
	end := harness.SQL(t, r.Host("db1"), "SELECT pg_current_wal_lsn()")
	for _, h := range r.Sides["milan"].Hosts {
		harness.AwaitAnswer(t, h, "postgres", fmt.Sprintf("SELECT pg_last_wal_receive_lsn() >= '%s'", end), "t")
	}
	slowlab.Start(t, args...).WantStandstill(t, 6, gauge+" does not shrink")

	lift := slowlab.Starve(t, standby, startup, 2*time.Millisecond)
	thaw()
	r.Run(t, "region-switchover.yml", "-e", "to=milan", "--check").WantOutput(t, "clients still write, for the "+gauge)
	run := slowlab.Start(t, args...)
	run.AwaitOutlasted(t, gauge)
	lift()
	run.Wait(t).Want(t, 0).WantMentions(t, "switched over from paris")
	w.Finish(t, "the switchover", regionlab.SwitchoverGap)
}

func (r slowRegions) checkStop(t *testing.T, leader *lab.Host) {
	const gauge, checkpointer = "shutdown checkpoint", "^postgres: milan: checkpointer"
	args := r.Args("stop.yml", "-l", "milan", "-e", "consent=milan")
	harness.SQL(t, leader, "CREATE UNLOGGED TABLE dirty (n int, filler text) WITH (fillfactor = 10)")
	// After a thaw, it would finish before it is starved.
	pid := harness.SQL(t, leader, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
	harness.Exec(t, leader, "kill", "-STOP", pid)
	defer func() { _, _ = leader.Exec(t.Context(), "kill", "-CONT", pid) }() // unless it has exited
	harness.SQL(t, leader, "INSERT INTO dirty SELECT generate_series(1, 40000), repeat('x', 700)")
	slowlab.Start(t, args...).WantStandstill(t, 2, gauge, "a signal has stopped")

	run := slowlab.Start(t, args...)
	run.AwaitGauge(t, gauge)
	lift := slowlab.Starve(t, leader, checkpointer, time.Millisecond)
	run.AwaitOutlasted(t, gauge)
	lift()
	run.Wait(t).Want(t, 0).WantMentions(t, "the leader shut down at")
}

func (r slowRegions) checkStart(t *testing.T, leader *lab.Host) {
	const (
		gauge, startup = "crash recovery", "^postgres: milan: startup"
		pgCtl          = "runuser -u postgres -- /usr/lib/postgresql/17/bin/pg_ctl -D /var/lib/postgresql/17/milan "
		fill           = "INSERT INTO crashed SELECT generate_series(1, 150000); SELECT pg_switch_wal();"
	)
	harness.Exec(t, leader, "sh", "-c", pgCtl+"start -l /tmp/crash.log -o '-c max_wal_size=9GB -c listen_addresses='")
	harness.SQL(t, leader, "SET synchronous_commit = local; CREATE TABLE crashed (n int);"+strings.Repeat(fill, 20))
	harness.Exec(t, leader, "sh", "-c", pgCtl+"stop -m immediate")

	lift := slowlab.Starve(t, leader, startup, 20*time.Millisecond)
	run := slowlab.Start(t, r.Args("start.yml", "-l", "milan")...)
	run.AwaitOutlasted(t, gauge)
	time.Sleep(8 * time.Second) // Patroni stops waiting after 25 s
	lift()
	run.Wait(t).Want(t, 0)
	harness.AwaitAnswer(t, leader, "postgres", "SELECT count(*) FROM crashed WHERE NOT pg_is_in_recovery()", "3000000")
}
