//go:build integration

package slow

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

const handoverInventory = `all:
  vars:
    ansible_user: admin
    cluster: {name: handovers, postgres_version: 17, networks: [10.0.0.0/24]}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}
    pgbackrest: {cipher_pass: !file secrets/backups}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    lb1: {ansible_host: 10.0.0.21}
  children:
    etcd: {hosts: {lb1: {}}}
    backup: {hosts: {lb1: {}}}
    postgres:
      hosts: {db1: {}, db2: {}}
      vars:
        patroni:
          superuser_password: !file secrets/superuser
          replication_password: !file secrets/replication
          rewind_password: !file secrets/rewind
          restapi_password: !file secrets/restapi
        postgres:
          parameters: {shared_buffers: 1GB, autovacuum_naptime: 1h}
          roles: [{name: app, password: !file secrets/app}]
          databases: [{name: app, owner: app}]
    balancers:
      hosts: {lb1: {}}
      vars:
        haproxy: {statistics_password: !file secrets/statistics}
`

// handoverRow is the cluster at the start of a row.
type handoverRow struct {
	*harness.Cluster
	leader, replica *lab.Host
	writer          *harness.Traffic
}

// TestSlowHandovers slows down and freezes each kind of work that a switchover or a restart waits for.
func TestSlowHandovers(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "slow-handovers", Ready: true, Hosts: []string{"db1", "db2", "lb1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(handoverInventory)))
	c.Site(t).Want(t, 0)
	for _, row := range []struct {
		name  string
		check func(handoverRow, *testing.T)
	}{
		{"backup", handoverRow.checkRestartBesideBackup}, {"archiver", handoverRow.checkArchiver},
		{"replay", handoverRow.checkReplay}, {"start of a backup", handoverRow.checkBackupStart},
		{"checkpoints", handoverRow.checkCheckpoints}, {"frozen shutdown", handoverRow.checkFrozenShutdown},
		{"rejoin", handoverRow.checkRejoin}, {"frozen rejoin", handoverRow.checkFrozenRejoin},
		{"pg_rewind", handoverRow.checkRewind},
	} {
		t.Run(row.name, func(t *testing.T) {
			c.AwaitMembers(t, time.Minute)
			c.AwaitSyncReplica(t, "quorum_standby") // until then, no restart is allowed and no failover possible
			c.AwaitWritable(t, time.Minute)
			r := handoverRow{Cluster: c, leader: c.Leader(t), writer: c.StartWriting(t, row.name)}
			r.replica = slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h.Name == r.leader.Name })[0]
			harness.SQL(t, r.leader, "DROP TABLE IF EXISTS bulk, unlogged_bulk")
			row.check(r, t)
		})
	}
}

func (r handoverRow) switchOver(t *testing.T, args ...string) *slowlab.Run {
	return slowlab.Start(t, append([]string{"switchover.yml", "-i", r.Inventory()}, args...)...)
}

func (r handoverRow) restart(t *testing.T, args ...string) *slowlab.Run {
	return slowlab.Start(t, append([]string{"restart.yml", "-i", r.Inventory(), "-t", "postgres", "-e", "force=true"},
		args...)...)
}

func (handoverRow) titleOf(process string) string { return "^postgres: handovers: " + process }

// finish checks a run that must have switched over.
func (r handoverRow) finish(t *testing.T, run *slowlab.Run, gap time.Duration) {
	t.Helper()
	reported := findOutage(t, run.Wait(t).Want(t, 0), "report")
	if leader := r.Leader(t); leader.Name != r.replica.Name {
		t.Errorf("the leader is %s", leader.Name)
	}
	r.awaitOneRoute(t, 10*time.Second)
	r.writer.Finish(t, t.Name(), gap)
	seen := r.writer.Ledger.Longest().Length()
	harness.CheckGap(t, "the report's error", (reported - seen).Abs(), max(2*time.Second, seen*3/10))
}

// awaitOneRoute waits until HAProxy has dropped the former leader, which passes its checks throughout its shutdown.
// While both are up, HAProxy rejects new connections, but redispatches one that it had accepted before. So the first
// write shows only that the new leader is up.
func (r handoverRow) awaitOneRoute(t *testing.T, within time.Duration) {
	t.Helper()
	r.writer.AwaitWrites(t, within)
	r.AwaitWritable(t, within)
}

func (r handoverRow) checkBackupStart(t *testing.T) {
	const replicaWait, fallback = "(wait for the replica)", "taking it from the leader"
	repository := r.Host("lb1")
	harness.Exec(t, repository, "systemctl", "set-environment", slowlab.Variable+"="+slowlab.Timeout.String())
	args := []string{"backup.yml", "-i", r.Inventory(), "-e", "type=diff"}
	readLog := func() string { return harness.Exec(t, repository, "journalctl", "--unit=pgrun-backup@diff") }

	thawReplay := slowlab.Freeze(t, r.replica, r.titleOf("startup"))
	r.writeSmallRecords(t)
	harness.SQL(t, r.leader, "DROP TABLE bulk")
	slowlab.Start(t, args...).Wait(t).Want(t, 0)
	if log := readLog(); !strings.Contains(log, replicaWait+" made no progress") || !strings.Contains(log, fallback) {
		t.Errorf("with a frozen replica:\n%s", log)
	}

	thaw := slowlab.Freeze(t, r.leader, r.titleOf("checkpointer"))
	run := slowlab.Start(t, args...)
	run.AwaitShownLong(t, "(checkpoint)")
	lift := slowlab.Starve(t, r.replica, r.titleOf("startup"), 5*time.Millisecond)
	thawReplay()
	thaw()
	run.AwaitShownLong(t, replicaWait)
	lift()
	run.Wait(t).Want(t, 0)
	if log := readLog(); strings.Count(log, fallback) != 1 {
		t.Errorf("with a slow replica:\n%s", log)
	}
	r.writer.Finish(t, t.Name(), harness.SwitchoverNorm)
}

func (r handoverRow) checkRestartBesideBackup(t *testing.T) {
	const unit = "pgrun-backup@full.service"
	const sessions = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgBackRest [backup]'"
	repository, started := r.Host("lb1"), r.PostmasterStartTimes(t)
	harness.SQL(t, r.leader, "CREATE TABLE bulk AS SELECT sha512(int4send(i)) FROM generate_series(1, 400000) i")
	lift := slowlab.LimitRate(t, r.replica, 8432, 500_000)
	harness.Exec(t, repository, "systemctl", "start", "--no-block", unit)
	harness.AwaitAnswer(t, r.replica, "postgres", sessions, "1")
	run := r.restart(t)
	run.AwaitOutlasted(t, "backup")
	if now := r.PostmasterStartTimes(t); now[r.replica.Name] != started[r.replica.Name] {
		t.Error("the replica has restarted during the backup")
	}
	lift()
	r.finish(t, run, harness.SwitchoverNorm)
	harness.Exec(t, repository, "sh", "-c", `! journalctl --unit="$0" | grep -e ERROR -e failed`, unit)
}

func (r handoverRow) checkArchiver(t *testing.T) {
	lift := slowlab.LimitRate(t, r.leader, 8432, 200_000)
	thaw := slowlab.Freeze(t, r.leader, r.titleOf("archiver"))
	harness.SQL(t, r.leader, `SELECT pg_logical_emit_message(false, 'test', noise), pg_switch_wal()
FROM generate_series(1, 30), (SELECT string_agg(sha512(int4send(i)), '') noise FROM generate_series(1, 5000) i) n`)
	r.switchOver(t, "-e", "to="+r.replica.Name).WantStandstill(t, harness.ExitRefused,
		"WAL to archive does not shrink", "are done while", "force=true -e to="+r.replica.Name)
	thaw()
	run := r.switchOver(t)
	run.AwaitOutlasted(t, "WAL to archive")
	lift()
	r.finish(t, run, harness.SwitchoverNorm)
}

// writeSmallRecords writes 190 MB of WAL that is slow to replay.
func (r handoverRow) writeSmallRecords(t *testing.T) {
	harness.SQL(t, r.leader, "CREATE TABLE bulk AS SELECT 1 FROM generate_series(1, 3000000)")
}

// blockReplay has a query on the replica hold up its replay, until release is called or the replica restarts. Unlike a
// frozen process, that is no fault for which a switchover is refused at once.
func (r handoverRow) blockReplay(t *testing.T) (release func()) {
	const locks = " FROM pg_locks WHERE relation = to_regclass('locked') AND mode = 'AccessShareLock'"
	harness.SQL(t, r.replica, "ALTER SYSTEM SET max_standby_streaming_delay = -1")
	harness.SQL(t, r.replica, "SELECT pg_reload_conf()")
	harness.SQL(t, r.leader, "CHECKPOINT; CREATE TABLE locked ()")
	harness.AwaitAnswer(t, r.replica, "postgres", "SELECT to_regclass('locked')", "locked")
	harness.SQL(t, r.replica, "CHECKPOINT") // so that a restart has little to replay before it accepts connections
	harness.Exec(t, r.replica, "systemd-run", "--collect", "--uid=postgres",
		"psql", "-c", "LOCK locked IN ACCESS SHARE MODE; SELECT pg_sleep(300)")
	harness.AwaitAnswer(t, r.replica, "postgres", "SELECT count(*)"+locks, "1")
	harness.SQL(t, r.leader, "DROP TABLE locked")
	return func() { harness.SQL(t, r.replica, "SELECT pg_terminate_backend(pid)"+locks) }
}

func (r handoverRow) checkReplay(t *testing.T) {
	release := r.blockReplay(t)
	r.writeSmallRecords(t)
	what := "WAL to replay on " + r.replica.Name
	r.switchOver(t, "--check").Wait(t).WantMentions(t, "it first waits for", what)
	r.switchOver(t).WantStandstill(t, harness.ExitRefused, what+" does not shrink", "are done while")
	lift := slowlab.Starve(t, r.replica, r.titleOf("startup"), 5*time.Millisecond)
	release()
	run := r.switchOver(t, "--max-outage", "30s")
	run.AwaitOutlasted(t, what)
	lift()
	r.finish(t, run, harness.SwitchoverNorm)
}

// putReplicaBehind slows down the replica's replay after its next restart, but not the rest of its start. It replays
// nothing before, since it would have to replay that again before it accepts connections.
func (r handoverRow) putReplicaBehind(t *testing.T) (lift func()) {
	r.blockReplay(t)
	r.writeSmallRecords(t)
	return slowlab.Starve(t, r.replica, r.titleOf("startup .* [0-9A-F]{24} *$"), 10*time.Millisecond)
}

func (r handoverRow) checkFrozenRejoin(t *testing.T) {
	lift := r.putReplicaBehind(t)
	run := r.restart(t)
	run.AwaitGauge(t, "WAL to replay")
	slowlab.Freeze(t, r.replica, r.titleOf("startup"))
	lift()
	run.WantStandstill(t, 2, "made no progress", "a signal has stopped", "not touched: "+r.leader.Name)
	r.writer.Finish(t, t.Name(), harness.SwitchoverNorm)
}

func (r handoverRow) checkRejoin(t *testing.T) {
	lift := r.putReplicaBehind(t)
	run := r.restart(t)
	what := "WAL to replay on " + r.replica.Name
	run.AwaitOutlasted(t, what)
	if host := run.Readings(what)[0].Host; host != r.replica.Name {
		t.Errorf("the run went on to %s before the replica had rejoined", host)
	}
	lift()
	r.finish(t, run, harness.SwitchoverNorm)
}

func (r handoverRow) checkRewind(t *testing.T) {
	r.writer.AwaitWrites(t, 10*time.Second)
	r.writer.Finish(t, "before the failover", 8*time.Second)
	harness.Exec(t, r.leader, "sh", "-c", "systemctl kill --signal=KILL patroni; systemctl stop patroni")
	r.AwaitWritable(t, 2*time.Minute)
	r.writer = r.StartWriting(t, "during the rewind")
	harness.SQL(t, r.replica, "CREATE TABLE bulk AS SELECT 1 FROM generate_series(1, 2000000); CHECKPOINT")
	lift := slowlab.LimitRate(t, r.replica, 5432, 2_000_000)
	run := slowlab.Start(t, "site.yml", "-i", r.Inventory())
	run.AwaitOutlasted(t, "pg_rewind")
	thaw := slowlab.Freeze(t, r.leader, "^/usr/lib/.*/pg_rewind")
	run.WantStandstill(t, 2, "pg_rewind made no progress", "a signal has stopped")
	lift()
	thaw()
	r.Site(t).Want(t, 0)
	r.AwaitMembers(t, time.Minute)
	r.writer.Finish(t, t.Name(), 8*time.Second)
}

// dirtyBuffers fills 400 MB of the leader's buffers, with little WAL.
func (r handoverRow) dirtyBuffers(t *testing.T, kind, table string) {
	harness.SQL(t, r.leader, fmt.Sprintf(`CREATE %s %s (a text) WITH (fillfactor = 10);
INSERT INTO %[2]s SELECT repeat('a', 450) FROM generate_series(1, 50000)`, kind, table))
}

// holdShutdown keeps the leader's next shutdown from reaching its checkpoint. The function that it returns waits for
// that shutdown, and lets it go on with a throttle.
func (r handoverRow) holdShutdown(t *testing.T) func(throttle func()) {
	thaw := slowlab.Freeze(t, r.leader, r.titleOf("logical replication launcher"))
	pidFile := harness.SQL(t, r.leader, "SHOW data_directory") + "/postmaster.pid"
	return func(throttle func()) {
		harness.Eventually(t, 30*time.Second, func(ctx context.Context) error {
			_, err := r.leader.Exec(ctx, "grep", "stopping", pidFile)
			return err
		})
		throttle()
		thaw()
	}
}

func (r handoverRow) checkCheckpoints(t *testing.T) {
	r.dirtyBuffers(t, "TABLE", "bulk")
	r.dirtyBuffers(t, "UNLOGGED TABLE", "unlogged_bulk") // only a shutdown writes these
	var lift func()
	starve := func() { lift = slowlab.Starve(t, r.leader, r.titleOf("checkpointer"), time.Millisecond) }
	starve()
	continueShutdown := r.holdShutdown(t)
	run := r.switchOver(t)
	run.AwaitOutlasted(t, "checkpoint")
	lift()
	continueShutdown(starve)
	run.AwaitOutlasted(t, "shutdown checkpoint")
	lift()
	r.finish(t, run, 2*slowlab.Timeout+harness.SwitchoverNorm)
}

func (r handoverRow) checkFrozenShutdown(t *testing.T) {
	var thaw func()
	continueShutdown := r.holdShutdown(t)
	run := r.switchOver(t)
	continueShutdown(func() { thaw = slowlab.Freeze(t, r.leader, r.titleOf("checkpointer")) })
	result := run.WantStandstill(t, 2, "shutdown checkpoint made no progress", "a signal has stopped",
		"clients still could not write")
	if reported := findOutage(t, result, "report"); reported < slowlab.Timeout {
		t.Errorf("the outage that has not ended is reported as %s", reported)
	}
	thaw()
	r.AwaitMembers(t, time.Minute)
	r.awaitOneRoute(t, time.Minute)
	r.writer.Finish(t, t.Name(), result.Took+harness.SwitchoverNorm)
}
