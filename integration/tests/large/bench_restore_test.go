//go:build integration

package large_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const benchRestoreCommand = "pgbackrest restore --stanza=production --pg1-path=$scratch/data --process-max=$cores"

// restoreBare copies the newest backup to all those hosts at once.
func (b *benchLab) restoreBare(t *testing.T, hosts ...*lab.Host) benchFigure {
	t.Helper()
	b.ensureBackup(t)
	failures := make([]error, len(hosts))
	f := benchTimeBare(func() {
		var copies sync.WaitGroup
		for i, h := range hosts {
			copies.Go(func() {
				_, failures[i] = h.Exec(t.Context(), b.buildShellArgv("mkdir -pm 700 $scratch/data; "+benchRestoreCommand)...)
			})
		}
		copies.Wait()
	})
	for _, h := range hosts {
		b.removeScratch(t, h)
	}
	harness.Must(t, errors.Join(failures...))
	return f
}

func (b *benchLab) removeScratch(t *testing.T, h *lab.Host) {
	t.Helper()
	b.runShell(t, h, `[ ! -e $scratch/data/postmaster.pid ] || pg_ctl stop -D $scratch/data -m immediate
		rm -rf $scratch`)
}

// measureReplica counts until the replica streams, since the playbook leaves a long copy in the background.
func (b *benchLab) measureReplica(t *testing.T) {
	leader, replica := b.Leader(t), b.findReplica(t)
	b.record(t, benchBare, func(t *testing.T) benchFigure { return b.restoreBare(t, replica) })
	b.record(t, benchDefault, func(t *testing.T) benchFigure {
		b.ensureBackup(t)
		// The copy would keep the files that are there.
		b.runShell(t, replica, "find $data/base -type f -size +2M -delete; sync -f $data")
		f := benchTimePgrun(func() {
			b.runPlaybook(t, "reinit.yml", "-e", "host="+replica.Name)
			b.awaitRow(t, leader,
				"SELECT 1 FROM pg_stat_replication WHERE state = 'streaming' AND application_name = '"+replica.Name+"'")
		})
		b.checkLastTable(t, replica)
		return f
	})
	b.checkCopyBudget(t, benchDefault)
}

// measureRestore has a floor of two copies, since both members need the data and share the cores.
func (b *benchLab) measureRestore(t *testing.T) {
	b.record(t, benchBare, func(t *testing.T) benchFigure { return b.restoreBare(t, b.Databases()...) })
	b.record(t, benchDefault, b.restoreToMoment)
	b.checkCopyBudget(t, benchDefault)
}

func (b *benchLab) restoreToMoment(t *testing.T) benchFigure {
	b.ensureBackup(t)
	leader, endpoint := b.Leader(t), b.PrintedEndpoint(t)
	harness.AppSQL(t, leader, "SET ROLE app; DROP TABLE IF EXISTS marks; CREATE TABLE marks AS SELECT 1 AS id")
	moment := time.Now()
	harness.AppSQL(t, leader, "DELETE FROM marks")
	ctx, cancel := context.WithTimeout(t.Context(), 3*benchTimeout)
	defer cancel()
	seen := make(chan string, 1)
	go func() { seen <- benchWatchRestore(ctx, endpoint) }()
	f := benchTimePgrun(func() {
		b.runPlaybook(t, "restore.yml", "-e", harness.TimeTarget(moment), "-e", "consent=production")
		b.awaitSyncReplica(t)
	})
	if f.note = <-seen; f.note == "" {
		t.Fatal("no client could write to the restored data with a synchronous replica")
	}
	for _, h := range b.Databases() {
		b.checkLastTable(t, h)
		b.runShell(t, h, "rm -rf $data.before-*")
	}
	b.awaitIdle(t)
	b.CheckHealthy(t)
	return f
}

// benchWatchRestore reports when a client could write to the restored data, and when that had a synchronous replica. It
// returns "" if ctx ends first.
func benchWatchRestore(ctx context.Context, endpoint client.Endpoint) string {
	began := time.Now()
	awaitRow := func(query string) float64 {
		for ctx.Err() == nil {
			err := endpoint.Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
				return conn.QueryRow(ctx, query).Scan(new(int))
			})
			if err == nil {
				break
			}
			time.Sleep(500 * time.Millisecond) // more logins would take CPU from the restore
		}
		return time.Since(began).Seconds()
	}
	written := awaitRow("UPDATE marks SET id = 2 RETURNING id")
	healthy := awaitRow("UPDATE marks SET id = 3 WHERE current_setting('synchronous_standby_names') <> '' RETURNING id")
	if ctx.Err() != nil {
		return ""
	}
	return fmt.Sprintf("first write after %.1f s, with a synchronous replica after %.1f s", written, healthy)
}

const benchBareRestoreTest = `mkdir -pm 700 $scratch/data
` + benchRestoreCommand + ` --config=/etc/pgbackrest/trial.conf --type=immediate --target-action=promote
cd $scratch/data
printf '%s\n' fsync=off hot_standby=off autovacuum=off shared_buffers=256MB "listen_addresses=''" >postgresql.conf
echo local all all peer >pg_hba.conf
pg_ctl start -D . -l ../log || { cat ../log; exit 1; }
until pg_isready -q; do pg_ctl status -D .; sleep 0.1; done
pg_amcheck --all --install-missing --jobs=$cores
pg_ctl stop -D .
pg_checksums --check -D .`

func (b *benchLab) measureRestoreTest(t *testing.T) {
	b.record(t, benchBare, func(t *testing.T) benchFigure {
		b.ensureBackup(t)
		return benchTimeBare(func() {
			defer b.removeScratch(t, b.store)
			b.runShell(t, b.store, benchBareRestoreTest)
		})
	})
	verify := func(t *testing.T) benchFigure {
		b.ensureBackup(t)
		return benchTimePgrun(func() { b.runPlaybook(t, "backup-verify.yml") })
	}
	b.record(t, benchDefault, verify) // with half of the cores, since the backup host also runs etcd
	b.record(t, benchTuned, func(t *testing.T) benchFigure {
		b.setProcesses(t, b.cores)
		defer b.setProcesses(t, 0)
		return verify(t)
	})
}

// measureCatchUp stops the replica while the leader writes 2 GB of WAL. Each variant replays that same WAL.
func (b *benchLab) measureCatchUp(t *testing.T) {
	b.awaitIdle(t)
	leader, replica := b.Leader(t), b.findReplica(t)
	harness.Exec(t, replica, "systemctl", "stop", "patroni")
	defer harness.Exec(t, replica, "systemctl", "start", "patroni")
	b.isBackedUp = false
	harness.AppSQL(t, leader, `DO $$ DECLARE first pg_lsn := pg_current_wal_insert_lsn(); BEGIN
		SET synchronous_commit = local;
		WHILE pg_current_wal_insert_lsn() - first < 2e9 LOOP
			CREATE TABLE filler AS TABLE t0; DROP TABLE filler; COMMIT;
		END LOOP; END $$`)
	end := b.archiveWAL(t)
	b.record(t, benchSerial, func(t *testing.T) benchFigure {
		harness.Must(t, replica.Copy(t.Context(), harness.BuildRelease(t, "29e38aed").Dir+"/bin", "/opt", "pgrun"))
		return b.replayBare(t, end, "PGBACKREST_PG1_PATH=$PWD /opt/pgrun __host wal /etc/pgbackrest/archive.json get")
	})
	b.record(t, benchBare, func(t *testing.T) benchFigure {
		return b.replayBare(t, end, "pgbackrest archive-get --stanza=production --pg1-path=$PWD "+
			"--archive-async --spool-path=$scratch/spool --process-max=$cores --archive-get-queue-max=1GiB")
	})
	b.record(t, benchDefault, func(t *testing.T) benchFigure {
		b.runShell(t, replica, "sync -f $data")
		var took time.Duration
		f := benchTimePgrun(func() {
			harness.Exec(t, replica, "systemctl", "start", "patroni")
			took = b.awaitReplay(t, replica, end)
		})
		f.took = took
		return f
	})
	if b.size == benchLarge {
		b.checkBudget(t, benchDefault, "1.25 times bare", b.findTime(t, b.size, benchBare)*5/4)
		b.checkBudget(t, benchDefault, "half of 0.5.0", b.findTime(t, b.size, benchSerial)/2)
	}
}

// replayBare starts a copy of the stopped replica with another restore_command.
func (b *benchLab) replayBare(t *testing.T, end, command string) benchFigure {
	t.Helper()
	replica := b.findReplica(t)
	defer b.removeScratch(t, replica)
	b.runShell(t, replica, `mkdir -p $scratch/spool; cp -a $data $scratch/data; cd $scratch/data; sync -f .
		get="`+command+`"
		printf '%s\n' "restore_command='$get %f %p'" "primary_conninfo=''" "listen_addresses=''" archive_mode=off \
			>>postgresql.auto.conf
		pg_ctl start -D $PWD -l ../log || { cat ../log; exit 1; }`)
	return benchFigure{took: b.awaitReplay(t, replica, end)}
}

// awaitReplay returns the time from the start of PostgreSQL until it has replayed up to a position.
func (b *benchLab) awaitReplay(t *testing.T, h *lab.Host, end string) time.Duration {
	t.Helper()
	// One session waits. A login for each look would take CPU from the variants that use all cores.
	seconds := b.awaitRow(t, h, "DO 'BEGIN WHILE pg_last_wal_replay_lsn() < ''"+end+"'' LOOP PERFORM pg_sleep(0.05); "+
		"END LOOP; END'; SELECT extract(epoch FROM clock_timestamp() - pg_postmaster_start_time()) "+
		"WHERE pg_last_wal_replay_lsn() >= '"+end+"'")
	return time.Duration(benchParseNumber(t, seconds) * float64(time.Second))
}
