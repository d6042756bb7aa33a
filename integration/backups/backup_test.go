//go:build integration

package backups

import (
	"context"
	"errors"
	"math/rand/v2"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestBackups builds the example with a backup host, loses that host, and brings the cluster back to earlier moments.
func TestBackups(t *testing.T) {
	t.Parallel()
	c := harness.StartExample(t, "production", lab.Config{Hosts: []string{"db1", "db2", "db3", "lb1", "lb2", "backup1",
		"mon1"}})
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster)
	}{
		{"monitored", scenario.CheckMonitoring},
		{"neglected", neglected},
		{"backup host of another cluster", backupHostTaken},
		{"what would fail later", refusedEarly},
		{"backup host lost", backupHostLost},
		{"history lost", historyLost},
		{"restore to one moment and another", restoreToMoments},
		{"restore that is given up", restoreGivenUp},
		{"trial of a backup", trialOfABackup},
		{"every expression has data", expressionsHaveData},
		{"gap in the archive", gapInTheArchive},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c) }) {
			return // the next rests on it
		}
	}
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

// backupHostTaken has another cluster's inventory name the backup host. Whatever that run changed, the last one of the
// test would find.
func backupHostTaken(t *testing.T, c *harness.Cluster) {
	harness.Run(t, "site.yml", "-i", c.Inventory(), "-l", "backup1", "-e", `{"cluster": {"name": "stock"}}`).Want(t,
		6).WantOutput(t, "the backups of the cluster production")
}

// refusedEarly has an inventory that would end the archive, and a target that no WAL reaches. The last run of the test
// would find what was changed.
func refusedEarly(t *testing.T, c *harness.Cluster) {
	harness.Run(t, "site.yml", "-i", c.Inventory(), "-e",
		`{"pgbackrest": {"cipher_pass": "another password of many characters"}}`).Want(t, harness.ExitRefused).WantOutput(t,
		"cipher_pass and encrypt cannot change")
	harness.Run(t, c.RestoreArgs("lsn=FFFF/0")...).Want(t, harness.ExitRefused).WantOutput(t, "is in the future")
}

// backupHostLost holds for the time without it: clients write, and what they wrote is archived when it is back, also if
// the leader is lost meanwhile.
func backupHostLost(t *testing.T, c *harness.Cluster) {
	backup, lost := c.Host("backup1"), c.Leader(t)
	w := c.StartWriting(t, "unarchived")
	harness.Must(t, backup.Kill(t.Context()))
	left := harness.SQL(t, lost, "SELECT pg_walfile_name(pg_switch_wal())")
	w.AwaitWrites(t, 10*time.Second)
	harness.Must(t, lost.Kill(t.Context())) // a replica that takes over asks the repository for WAL
	w.AwaitWrites(t, time.Minute)
	kept := harness.SQL(t, c.Leader(t), "SELECT pg_walfile_name(pg_switch_wal())")
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "backup host and leader lost", 41*time.Second)
	harness.Must(t, c.Start(t.Context(), backup))
	harness.Eventually(t, 4*time.Minute, func(ctx context.Context) error {
		_, err := backup.Exec(ctx, "sh", "-c", "ls /var/lib/pgbackrest/archive/production/*/*/"+left+"-*")
		return err
	})
	harness.Must(t, c.Start(t.Context(), lost))
	c.AwaitMembers(t, 2*time.Minute)
	c.AwaitArchived(t, kept)
}

// historyLost takes the history of the failover out of the archive. A restore is refused until the command that it
// advises has run.
func historyLost(t *testing.T, c *harness.Cluster) {
	harness.Exec(t, c.Host("backup1"), "sh", "-ec", "rm /var/lib/pgbackrest/archive/production/*/00000002.history")
	refusal := harness.Run(t, append(c.RestoreArgs(harness.TimeTarget(time.Now())), "--output", "json")...).Want(t,
		harness.ExitRefused).WantOutput(t, "lacks 00000002.history")
	advice := regexp.MustCompile("pgbackrest --stanza=[^`]+").FindString(refusal.Stdout)
	harness.Exec(t, c.Leader(t), "runuser", "-u", "postgres", "--", "sh", "-c", strings.Replace(advice, "DATA",
		"/var/lib/postgresql/17/production", 1))
	harness.Run(t, append(c.RestoreArgs("latest=true"), "--check")...).Want(t, harness.ExitWouldChange)
}

// gapInTheArchive is where a restore of all WAL would end, and say nothing.
func gapInTheArchive(t *testing.T, c *harness.Cluster) {
	leader, segments := c.Leader(t), [2]string{}
	for i := range segments {
		harness.SQL(t, leader, "SELECT pg_logical_emit_message(false, 'lab', 'x')")
		segments[i] = harness.SQL(t, leader, "SELECT pg_walfile_name(pg_switch_wal())")
	}
	c.AwaitArchived(t, segments[1])
	harness.Exec(t, c.Host("backup1"), "sh", "-ec", "rm /var/lib/pgbackrest/archive/production/*/*/"+segments[0]+"-*")
	harness.Run(t, append(c.RestoreArgs("latest=true"), "--check")...).Want(t, harness.ExitRefused).WantOutput(t,
		"lacks the segment "+segments[0])
	harness.Run(t, append(c.RestoreArgs("latest=incomplete"), "--check")...).Want(t, 7)

	// The hourly look takes a backup. A segment may come late, so only those count that have others long after them.
	harness.Exec(t, c.Host("backup1"), "sh", "-ec", "touch -d '1 hour ago' "+
		"/var/lib/pgbackrest/archive/production/*/*/*; systemctl start pgrun-missing-wal")
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		units, err := c.Host("backup1").Exec(ctx, "systemctl", "list-units", "--state=activating", "--plain", "--no-legend",
			"pgrun-backup@*")
		if err == nil && units != "" {
			err = errors.New(units)
		}
		return err
	})
	harness.Run(t, append(c.RestoreArgs("latest=true"), "--check")...).Want(t, 7)
}

// restoreToMoments brings the cluster back while a client writes, and then to a later moment, which only the former
// timeline has.
func restoreToMoments(t *testing.T, c *harness.Cluster) {
	load := c.StartWriting(t, "meanwhile") // its table must be there at that moment
	w := c.StartWriting(t, "moment")
	rows := func() time.Time {
		for range 10 {
			w.AwaitWrites(t, 10*time.Second)
		}
		return time.Now()
	}
	moment, later := rows(), rows()
	rows() // that are to go
	w.Stop()
	r := harness.Run(t, c.RestoreArgs(harness.TimeTarget(moment))...).Want(t, 0)
	load.AwaitWrites(t, time.Minute)
	load.Stop()
	t.Logf("measured: restored in %.0f s, of which nobody could write for %.0f s", r.Took.Seconds(),
		load.Ledger.Longest().Length().Seconds())
	c.CheckRowsUntil(t, w, moment)
	c.AwaitMembers(t, 2*time.Minute)

	harness.AppSQL(t, c.Leader(t), "INSERT INTO moment VALUES (0)") // which the former timeline does not have
	killRestore(t, c, c.RestoreArgs(harness.TimeTarget(later)))
	c.CheckRowsUntil(t, w, later)
	c.AwaitMembers(t, 2*time.Minute)
	c.AwaitWritable(t, time.Minute)
}

// restoreChanges is less than the steps that a restore changes before it is over.
const restoreChanges = 12

// killRestore kills the controller at some step of a restore. The same command ends it.
func killRestore(t *testing.T, c *harness.Cluster, restore []string) {
	t.Helper()
	harness.KillAtChange(t, 1+rand.N(restoreChanges), restore...)
	c.AwaitUnlocked(t)
	harness.Run(t, restore...).Want(t, 0)
}

// restoreGivenUp kills the controller while the members stop. Nobody else may start them then, and every row comes
// back. Then the same restore is done: it is to all that was written, so every row is there too.
func restoreGivenUp(t *testing.T, c *harness.Cluster) {
	restore := c.RestoreArgs("latest=true")
	harness.Run(t, "pause.yml", "-i", c.Inventory()).Want(t, 0)
	harness.Run(t, restore...).Want(t, harness.ExitRefused).WantOutput(t, "run resume.yml")
	harness.Run(t, "resume.yml", "-i", c.Inventory()).Want(t, 0)

	w := c.StartWriting(t, "given_up")
	p := harness.Start(t.Context(), t, restore...)
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		for _, h := range c.Databases() {
			if _, err := h.Exec(ctx, "systemctl", "is-active", "patroni"); err != nil {
				return nil
			}
		}
		return errors.New("all members run")
	})
	harness.Must(t, p.Cmd.Process.Signal(syscall.SIGKILL))
	p.Wait(t)
	c.AwaitUnlocked(t)
	c.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "restore-undo.yml")
	harness.Run(t, "restore-undo.yml", "-i", c.Inventory()).Want(t, 0)
	w.AwaitWrites(t, time.Minute)
	c.AwaitMembers(t, 2*time.Minute)
	harness.Run(t, restore...).Want(t, 0)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "restore given up, and done", 2*time.Minute)
	c.AwaitMembers(t, 2*time.Minute)
}
