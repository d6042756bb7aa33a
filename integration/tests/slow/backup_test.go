//go:build integration

package slow

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	backupLabPort   = 8432
	backupLabReplay = "^postgres: .*startup"
)

type backupLab struct {
	*harness.Cluster
	db, store *lab.Host
}

// TestSlowBackups throttles and freezes backups, the archiver, restore tests, copies and the listing of the archive.
func TestSlowBackups(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "slow-backups", Ready: true, Hosts: []string{"db1", "backup1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(slowlab.OneMemberInventory)))
	c.Site(t).Want(t, 0)
	l := backupLab{c, c.Host("db1"), c.Host("backup1")}
	// The units judge a standstill themselves.
	harness.Exec(t, l.store, "systemctl", "set-environment", slowlab.Variable+"="+slowlab.Timeout.String())
	l.writeSegments(t, 14, 40000)
	c.AwaitArchived(t, l.writeSegments(t, 1, 1))
	for _, row := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"backup", l.throttleBackup}, {"frozen backup", l.freezeBackup},
		{"archiver", l.throttleArchiver}, {"frozen archiver", l.freezeArchiver}, {"frozen amcheck", l.freezeAmcheck},
		{"restore test", l.throttleRestoreTest}, {"ended restore test", l.endRestoreTest},
		{"copy", l.throttleCopy}, {"ended copy", l.endCopy}, {"listing", l.throttleListing},
	} {
		if !t.Run(row.name, func(t *testing.T) {
			writer := harness.WriteTo(t, c.PrintedEndpoint(t), row.name) // one writes for ten minutes at most
			row.run(t)
			writer.Finish(t, row.name, 10*time.Second)
		}) {
			t.Log(harness.Exec(t, l.store, "journalctl", "--unit=pgrun-*", "--lines=40", "--no-pager"))
			harness.Exec(t, l.store, "systemctl", "stop", "pgrun-backup*.service", "pgrun-copy*")
		}
	}
}

// writeSegments fills each segment with a new table of random rows, and returns the last segment. A vacuum would
// make some segments much larger than the others.
func (l backupLab) writeSegments(t *testing.T, count, rows int) string {
	t.Helper()
	harness.AppSQL(t, l.db, fmt.Sprintf(`DO $$ BEGIN FOR i IN 1..%d LOOP PERFORM pg_switch_wal();
EXECUTE format('CREATE TABLE %%I WITH (autovacuum_enabled = off) AS SELECT gen_random_uuid() a, gen_random_uuid() b
FROM generate_series(1, %d)', gen_random_uuid()); END LOOP; END $$`, count, rows))
	return harness.SwitchWAL(t, l.db)
}

func (l backupLab) start(t *testing.T, command string) *slowlab.Run {
	t.Helper()
	return slowlab.Start(t, append(strings.Fields(command), "-i", l.Inventory())...)
}

func (l backupLab) showStatus(t *testing.T, texts ...string) harness.Result {
	t.Helper()
	status := harness.Run(t, "status", "-i", l.Inventory())
	t.Log(status.Stdout)
	return status.WantMentions(t, texts...)
}

func (backupLab) interrupt(t *testing.T, run *slowlab.Run, what string) {
	t.Helper()
	harness.Must(t, run.Cmd.Process.Signal(os.Interrupt))
	run.Wait(t).WantMentions(t, what+" goes on", "the same command follows it again")
}

func (l backupLab) awaitUnit(t *testing.T, unit, want string) {
	t.Helper()
	harness.Eventually(t, 4*slowlab.Timeout, func(context.Context) error {
		if state := harness.Exec(t, l.store, "systemctl", "show", "-P", "ActiveState", unit); state != want {
			return fmt.Errorf("%s is %s", unit, state)
		}
		return nil
	})
}

func (l backupLab) wantNoData(t *testing.T) {
	t.Helper()
	harness.Exec(t, l.store, "sh", "-c", "cd /var/lib/pgbackrest && test ! -e trial -a ! -e copy && ! pgrep -x postgres")
}

func (l backupLab) throttleBackup(t *testing.T) {
	lift := slowlab.LimitRate(t, l.db, backupLabPort, 400_000)
	run := l.start(t, "backup.yml -e type=full")
	run.AwaitOutlasted(t, "(files)")
	l.showStatus(t, "backup to backup1 (files): ", " left")
	lift()
	run.Wait(t).Want(t, 0)
}

// No run follows a timer's backup.
func (l backupLab) freezeBackup(t *testing.T) {
	slowlab.LimitRate(t, l.db, backupLabPort, 400_000)
	slowlab.Freeze(t, l.store, "backup:local")
	harness.Exec(t, l.store, "systemctl", "start", "--no-block", "pgrun-backup@full")
	l.awaitUnit(t, "pgrun-backup@full", "failed")
	l.showStatus(t, "(files) made no progress for 15s", "a signal has stopped process")
}

// The backup and the check of site.yml both wait for longer than pgBackRest's archive-timeout.
func (l backupLab) throttleArchiver(t *testing.T) {
	lift := slowlab.LimitRate(t, l.db, backupLabPort, 120_000)
	l.writeSegments(t, 50, 10000)
	written := time.Now()
	run := l.start(t, "backup.yml")
	run.AwaitOutlasted(t, "(wait for earlier WAL)")
	l.interrupt(t, run, "the backup")
	harness.Exec(t, l.store, "rm", "/etc/pgbackrest/tried")
	site := l.start(t, "site.yml -t pgbackrest")
	_, promise, _ := strings.Cut(l.showStatus(t, "of WAL wait to be archived, the oldest for").Output(), "can restore")
	until, err := time.Parse(time.DateTime, regexp.MustCompile(`[-\d]{10} [:\d]{8}`).FindString(promise))
	if harness.Must(t, err); until.After(written) {
		t.Errorf("status promises a restore up to %s, but WAL from before %s is waiting", until, written)
	}
	site.AwaitGauge(t, "archiving of WAL")
	l.awaitUnit(t, "pgrun-backup@incr", "activating")
	lift()
	site.Wait(t).Want(t, 0)
	l.start(t, "backup.yml").Wait(t).Want(t, 0)
	if log := harness.Exec(t, l.store, "journalctl", "--unit=pgrun-backup@incr"); strings.Contains(log, "ERROR") {
		t.Error(log)
	}
}

func (l backupLab) freezeArchiver(t *testing.T) {
	slowlab.Freeze(t, l.db, "^postgres: .*archiver")
	l.start(t, "backup.yml").WantStandstill(t, 2, "made no progress", "the leader has not archived the WAL segment")
}

// The test leaves out what is archived after its start, or a slow one would never end.
func (l backupLab) throttleRestoreTest(t *testing.T) {
	l.AwaitArchived(t, l.writeSegments(t, 40, 1))
	liftReplay := slowlab.Starve(t, l.store, backupLabReplay, 20*time.Millisecond)
	run := l.start(t, "backup-verify.yml")
	run.AwaitGauge(t, "(replay)")
	l.interrupt(t, run, "the restore test")
	run = l.start(t, "backup-verify.yml")
	later := time.Now()
	l.writeSegments(t, 2, 1)
	l.showStatus(t, "restore test (replay): ")
	run.AwaitOutlasted(t, "(replay)")
	liftAmcheck := slowlab.Starve(t, l.store, "bin/pg_amcheck", 2*time.Millisecond)
	liftReplay()
	run.AwaitOutlasted(t, "(amcheck)")
	liftAmcheck()
	report := run.Wait(t).Want(t, 0).WantMentions(t, "joined the one that is running", "is good").Output()
	_, report, _ = strings.Cut(report, "last transaction: ")
	report, _, _ = strings.Cut(report, ";")
	newest, err := time.Parse(time.RFC3339, report)
	if harness.Must(t, err); newest.After(later.Add(-time.Second)) {
		t.Errorf("it has replayed up to %s, although it began before %s", newest, later)
	}
	l.wantNoData(t)
}

func (l backupLab) freezeAmcheck(t *testing.T) {
	slowlab.Freeze(t, l.store, "bin/pg_amcheck")
	l.start(t, "backup-verify.yml").WantStandstill(t, 2, "says nothing about the backup", "(amcheck) made no progress",
		"a signal has stopped")
	l.wantNoData(t)
}

func (l backupLab) endRestoreTest(t *testing.T) {
	const unit, blameless = "pgrun-backup-trial", "says nothing about the backup"
	slowlab.Freeze(t, l.store, backupLabReplay)
	l.start(t, "backup-verify.yml").WantStandstill(t, 2, blameless, "(replay) made no progress", "a signal has stopped")
	l.wantNoData(t)
	for _, end := range []string{"stop", "kill --signal=KILL"} {
		run := l.start(t, "backup-verify.yml")
		run.AwaitGauge(t, "(replay)")
		harness.Exec(t, l.store, strings.Fields("systemctl "+end+" "+unit)...)
		run.Wait(t).Want(t, 2).WantMentions(t, blameless, "stopped or killed")
		l.wantNoData(t)
	}
	l.showStatus(t, blameless, "can restore yes")
}

func (l backupLab) throttleCopy(t *testing.T) {
	command := "restore-copy.yml -e " + harness.TimeTarget(time.Now())
	lift := slowlab.Starve(t, l.store, backupLabReplay, 20*time.Millisecond)
	run := l.start(t, command)
	run.AwaitOutlasted(t, "(replay)")
	l.interrupt(t, run, "the copy")
	l.showStatus(t, "copy of the cluster (replay): ")
	run = l.start(t, command)
	run.AwaitGauge(t, "(replay)")
	lift()
	run.Wait(t).Want(t, 0).WantMentions(t, "to recover a table")
	l.start(t, command).Wait(t).Want(t, 0).WantMentions(t, "to recover a table")
	l.start(t, "restore-copy.yml -e end=true").Wait(t).Want(t, 0)
	l.wantNoData(t)
}

func (l backupLab) endCopy(t *testing.T) {
	slowlab.Freeze(t, l.store, backupLabReplay)
	l.start(t, "restore-copy.yml -e latest=true").WantStandstill(t, 2, "(replay) made no progress", "a signal has stopped")
	l.wantNoData(t)
	run := l.start(t, "restore-copy.yml -e latest=true")
	run.AwaitGauge(t, "(replay)")
	harness.Must(t, run.Cmd.Process.Kill())
	run.Wait(t)
	l.AwaitUnlocked(t)
	l.start(t, "restore-copy.yml -e end=true").Wait(t).Want(t, 0)
	l.wantNoData(t)
}

// The archive gets 400 GB of empty segments, and each directory takes two seconds to list.
func (l backupLab) throttleListing(t *testing.T) {
	harness.Exec(t, l.store, "runuser", "-u", "postgres", "--", "sh", "-ec", `cd /var/lib/pgbackrest/archive/orders/*-1
for block in $(seq 0 99); do dir=$(printf 00000001%08X $block); mkdir -p $dir
touch $(printf "$dir/$dir%08X-$(printf %040d 0).zst " $(seq 0 255)); done`)
	harness.Exec(t, l.store, "sh", "-ec", `cat >/usr/local/bin/pgbackrest <<'END'
#!/bin/sh
case "$*" in repo-ls*/00000001*) sleep 2 ;; esac
exec /usr/bin/pgbackrest "$@"
END
chmod 755 /usr/local/bin/pgbackrest`)
	const command, what = "restore-copy.yml --check -e latest=true", "listing of the archive"
	run := l.start(t, command)
	l.showStatus(t, "can restore unknown", "could not be listed within 15s", "of 100 directories")
	run.AwaitOutlasted(t, what)
	run.Wait(t).Want(t, harness.ExitWouldChange)
	slowlab.Freeze(t, l.store, "repo-ls.*/0000000100000009")
	l.start(t, command).WantStandstill(t, 2, what+" timed out at", "0000000100000009")
}
