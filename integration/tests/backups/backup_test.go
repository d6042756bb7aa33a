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

// TestBackups builds the example with a backup host, loses that host, and runs point-in-time restores.
func TestBackups(t *testing.T) {
	t.Parallel()
	c := harness.StartExample(t, "production", lab.Config{Hosts: []string{"db1", "db2", "db3", "lb1", "lb2", "backup1",
		"mon1"}})
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster)
	}{
		{"monitored", scenario.CheckMonitoring},
		{"backups disabled by hand", disableBackupsByHand},
		{"backup host of another cluster", checkForeignBackupHost},
		{"early refusals", checkEarlyRefusals},
		{"backup host lost", loseBackupHost},
		{"history lost", loseTimelineHistory},
		{"two point-in-time restores", restoreToMoments},
		{"aborted restore", abortRestore},
		{"restore test", verifyHostileBackup},
		{"every expression has data", checkExpressionsHaveData},
		{"gap in the archive", checkArchiveGap},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c) }) {
			return // the next step depends on this one
		}
	}
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

// checkForeignBackupHost uses the backup host in the inventory of another cluster. The test's final run would detect
// any change that this makes.
func checkForeignBackupHost(t *testing.T, c *harness.Cluster) {
	harness.Run(t, "site.yml", "-i", c.Inventory(), "-l", "backup1", "-e", `{"cluster": {"name": "stock"}}`).Want(t,
		6).WantOutput(t, "the backups of the cluster production")
}

// checkEarlyRefusals tries an inventory that would break archiving, and a restore target beyond the end of the WAL. The
// test's final run would detect any change.
func checkEarlyRefusals(t *testing.T, c *harness.Cluster) {
	harness.Run(t, "site.yml", "-i", c.Inventory(), "-e",
		`{"pgbackrest": {"cipher_pass": "another password of many characters"}}`).Want(t, harness.ExitRefused).WantOutput(t,
		"cipher_pass and encrypt cannot change")
	harness.Run(t, c.RestoreArgs("lsn=FFFF/0")...).Want(t, harness.ExitRefused).WantOutput(t, "is in the future")
}

// loseBackupHost checks that clients can write while the backup host is down, and that their WAL is archived when it is
// back, even if the leader failed meanwhile.
func loseBackupHost(t *testing.T, c *harness.Cluster) {
	backup, lost := c.Host("backup1"), c.Leader(t)
	w := c.StartWriting(t, "unarchived")
	harness.Must(t, backup.Kill(t.Context()))
	left := harness.SwitchWAL(t, lost)
	w.AwaitWrites(t, 10*time.Second)
	harness.Must(t, lost.Kill(t.Context())) // a replica fetches WAL from the repository before its promotion
	w.AwaitWrites(t, time.Minute)
	kept := harness.SwitchWAL(t, c.Leader(t))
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

// loseTimelineHistory deletes the failover's timeline history file from the archive. A restore is refused until the
// command in the refusal has been run.
func loseTimelineHistory(t *testing.T, c *harness.Cluster) {
	harness.Exec(t, c.Host("backup1"), "sh", "-ec", "rm /var/lib/pgbackrest/archive/production/*/00000002.history")
	refusal := harness.Run(t, append(c.RestoreArgs(harness.TimeTarget(time.Now())), "--output", "json")...).Want(t,
		harness.ExitRefused).WantOutput(t, "lacks 00000002.history")
	advice := regexp.MustCompile("pgbackrest --stanza=[^`]+").FindString(refusal.Stdout)
	harness.Exec(t, c.Leader(t), "runuser", "-u", "postgres", "--", "sh", "-c", strings.Replace(advice, "DATA",
		"/var/lib/postgresql/17/production", 1))
	harness.Run(t, append(c.RestoreArgs("latest=true"), "--check")...).Want(t, harness.ExitWouldChange)
}

// checkArchiveGap deletes a WAL segment from the archive. A restore of all WAL would silently stop at that gap.
func checkArchiveGap(t *testing.T, c *harness.Cluster) {
	leader, segments := c.Leader(t), [2]string{}
	for i := range segments {
		segments[i] = harness.SwitchWAL(t, leader)
	}
	c.AwaitArchived(t, segments[1])
	harness.Exec(t, c.Host("backup1"), "sh", "-ec", "rm /var/lib/pgbackrest/archive/production/*/*/"+segments[0]+"-*")
	harness.Run(t, append(c.RestoreArgs("latest=true"), "--check")...).Want(t, harness.ExitRefused).WantOutput(t,
		"lacks the segment "+segments[0])
	harness.Run(t, append(c.RestoreArgs("latest=incomplete"), "--check")...).Want(t, 7)

	// The hourly check takes a backup. A segment may arrive late, so it counts as missing only if later segments are old.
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

// restoreToMoments restores the cluster while a client writes, and then restores it to a later point that exists only
// on the old timeline.
func restoreToMoments(t *testing.T, c *harness.Cluster) {
	load := c.StartWriting(t, "meanwhile") // its table must exist at the restore target
	w := c.StartWriting(t, "moment")
	rows := func() time.Time {
		for range 10 {
			w.AwaitWrites(t, 10*time.Second)
		}
		return time.Now()
	}
	moment, later := rows(), rows()
	rows() // rows that the restore discards
	w.Stop()
	r := harness.Run(t, c.RestoreArgs(harness.TimeTarget(moment))...).Want(t, 0)
	load.AwaitWrites(t, time.Minute)
	load.Stop()
	t.Logf("measured: restored in %.0f s, with writes blocked for %.0f s", r.Took.Seconds(),
		load.Ledger.Longest().Length().Seconds())
	c.CheckRowsUntil(t, w, moment)
	c.AwaitMembers(t, 2*time.Minute)

	harness.AppSQL(t, c.Leader(t), "INSERT INTO moment VALUES (0)") // a row that the old timeline does not have
	killRestore(t, c, c.RestoreArgs(harness.TimeTarget(later)))
	c.CheckRowsUntil(t, w, later)
	c.AwaitMembers(t, 2*time.Minute)
	c.AwaitWritable(t, time.Minute)
}

// restoreChanges is lower than the number of changes in a complete restore.
const restoreChanges = 12

// killRestore kills the controller at a random step of a restore, and reruns the command to finish it.
func killRestore(t *testing.T, c *harness.Cluster, restore []string) {
	t.Helper()
	harness.KillAtChange(t, 1+rand.N(restoreChanges), restore...)
	c.AwaitUnlocked(t)
	harness.Run(t, restore...).Want(t, 0)
}

// abortRestore kills the controller while the members stop. site.yml must refuse to start them, and restore-undo.yml
// must keep every row. Then the restore is rerun; its target is the latest WAL, so it keeps every row too.
func abortRestore(t *testing.T, c *harness.Cluster) {
	restore := c.RestoreArgs("latest=true")
	harness.Run(t, "pause.yml", "-i", c.Inventory()).Want(t, 0)
	harness.Run(t, restore...).Want(t, harness.ExitRefused).WantOutput(t, "pgrun resume.yml")
	harness.Run(t, "resume.yml", "-i", c.Inventory()).Want(t, 0)

	w := c.StartWriting(t, "given_up")
	p := harness.Start(t.Context(), t, restore...)
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		for _, h := range c.Databases() {
			if _, err := h.Exec(ctx, "systemctl", "is-active", "patroni"); err != nil {
				return nil
			}
		}
		return errors.New("all members are still running")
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
	w.Finish(t, "restore aborted and rerun", 2*time.Minute)
	c.AwaitMembers(t, 2*time.Minute)
}
