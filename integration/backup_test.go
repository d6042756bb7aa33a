//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestBackups builds the example with a backup host, loses that host, and brings the cluster back to earlier moments.
func TestBackups(t *testing.T) {
	t.Parallel()
	c := example(t, "production", lab.Config{Hosts: []string{"db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1"}})
	for _, step := range []struct {
		name string
		do   func(*testing.T, *cluster)
	}{
		{"monitored", monitored},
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
	c.site(t).unchanged(t, len(c.Hosts))
}

// monitored holds at once after a run: everything is watched, and nothing is wrong.
func monitored(t *testing.T, c *cluster) {
	mon := prometheus{c.Host("mon1")}
	mon.scrapes(t, 7+3+3+3+3+2+2) // hosts, servers, poolers, Patroni, etcd, HAProxy, and the two programs on mon1
	mon.quiet(t)
	must(t, mon.Copy(t.Context(), "testdata", "/root", "backup_alerts.yml"))
	addresses := strings.ReplaceAll(string(read(t, "testdata/address_alerts.yml")), "10.0.0.20", c.Entry().String())
	_, err := mon.Feed(t.Context(), strings.NewReader(addresses), "tee", "/root/address_alerts.yml")
	must(t, err)
	on(t, mon.Host, "promtool", "test", "rules", "/root/backup_alerts.yml", "/root/address_alerts.yml")
	pgrun(t, "status", "-i", c.Inventory()).want(t, 0)
}

// backupHostTaken has another cluster's inventory name the backup host. Whatever that run changed, the last one of the test would find.
func backupHostTaken(t *testing.T, c *cluster) {
	pgrun(t, "site.yml", "-i", c.Inventory(), "-l", "backup1", "-e", `{"cluster": {"name": "stock"}}`).want(t, 6).says(t, "the backups of the cluster production")
}

// refusedEarly has an inventory that would end the archive, and a target that no WAL reaches. The last run of the test would find what was changed.
func refusedEarly(t *testing.T, c *cluster) {
	pgrun(t, "site.yml", "-i", c.Inventory(), "-e", `{"pgbackrest": {"cipher_pass": "another password of many characters"}}`).want(t, gateRefused).says(t, "cipher_pass and encrypt cannot change")
	pgrun(t, c.restore("lsn=FFFF/0")...).want(t, gateRefused).says(t, "is in the future")
}

// backupHostLost holds for the time without it: clients write, and what they wrote is archived when it is back, also if the leader is lost meanwhile.
func backupHostLost(t *testing.T, c *cluster) {
	backup, lost := c.Host("backup1"), c.leader(t)
	w := c.write(t, "unarchived")
	must(t, backup.Kill(t.Context()))
	left := sql(t, lost, "SELECT pg_walfile_name(pg_switch_wal())")
	w.flows(t, 10*time.Second)
	must(t, lost.Kill(t.Context())) // a replica that takes over asks the repository for WAL
	w.flows(t, time.Minute)
	kept := sql(t, c.leader(t), "SELECT pg_walfile_name(pg_switch_wal())")
	w.flows(t, 10*time.Second)
	w.end(t, "backup host and leader lost", 41*time.Second)
	must(t, c.Start(t.Context(), backup))
	eventually(t, 4*time.Minute, func(ctx context.Context) error {
		_, err := backup.Exec(ctx, "sh", "-c", "ls /var/lib/pgbackrest/archive/production/*/*/"+left+"-*")
		return err
	})
	must(t, c.Start(t.Context(), lost))
	c.whole(t, 2*time.Minute)
	c.archives(t, kept)
}

// historyLost takes the history of the failover out of the archive. A restore is refused until the command that it advises has run.
func historyLost(t *testing.T, c *cluster) {
	on(t, c.Host("backup1"), "sh", "-ec", "rm /var/lib/pgbackrest/archive/production/*/00000002.history")
	refusal := pgrun(t, append(c.restore(at(time.Now())), "--output", "json")...).want(t, gateRefused).says(t, "lacks 00000002.history")
	advice := regexp.MustCompile("pgbackrest --stanza=[^`]+").FindString(refusal.stdout)
	on(t, c.leader(t), "runuser", "-u", "postgres", "--", "sh", "-c", strings.Replace(advice, "DATA", "/var/lib/postgresql/17/production", 1))
	pgrun(t, append(c.restore("latest=true"), "--check")...).want(t, wouldChange)
}

// archives waits until a segment is archived.
func (c *cluster) archives(t *testing.T, segment string) {
	t.Helper()
	eventually(t, 2*time.Minute, func(ctx context.Context) error {
		archived, err := c.leader(t).Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-XAtqc", "SELECT last_archived_wal >= '"+segment+"' FROM pg_stat_archiver")
		if err == nil && archived != "t\n" {
			err = fmt.Errorf("%s is not archived yet", segment)
		}
		return err
	})
}

// app asks a host's own PostgreSQL in the database of the application.
func app(t *testing.T, h *lab.Host, query string) string {
	t.Helper()
	return on(t, h, "runuser", "-u", "postgres", "--", "psql", "-XAtqd", "app", "-c", query)
}

// gapInTheArchive is where a restore of all WAL would end, and say nothing.
func gapInTheArchive(t *testing.T, c *cluster) {
	leader, segments := c.leader(t), [2]string{}
	for i := range segments {
		sql(t, leader, "SELECT pg_logical_emit_message(false, 'lab', 'x')")
		segments[i] = sql(t, leader, "SELECT pg_walfile_name(pg_switch_wal())")
	}
	c.archives(t, segments[1])
	on(t, c.Host("backup1"), "sh", "-ec", "rm /var/lib/pgbackrest/archive/production/*/*/"+segments[0]+"-*")
	pgrun(t, append(c.restore("latest=true"), "--check")...).want(t, gateRefused).says(t, "lacks the segment "+segments[0])
	pgrun(t, append(c.restore("latest=incomplete"), "--check")...).want(t, 7)

	// The hourly look takes a backup. A segment may come late, so only those count that have others long after them.
	on(t, c.Host("backup1"), "sh", "-ec", "touch -d '1 hour ago' /var/lib/pgbackrest/archive/production/*/*/*; systemctl start pgrun-missing-wal")
	eventually(t, time.Minute, func(ctx context.Context) error {
		units, err := c.Host("backup1").Exec(ctx, "systemctl", "list-units", "--state=activating", "--plain", "--no-legend", "pgrun-backup@*")
		if err == nil && units != "" {
			err = errors.New(units)
		}
		return err
	})
	pgrun(t, append(c.restore("latest=true"), "--check")...).want(t, 7)
}

// restore has the arguments that bring the cluster to a target.
func (c *cluster) restore(target string) []string {
	return []string{"restore.yml", "-i", c.Inventory(), "-e", target, "-e", "consent=production"}
}

func at(moment time.Time) string { return "time=" + moment.UTC().Format(time.RFC3339Nano) }

// restoreToMoments brings the cluster back while a client writes, and then to a later moment, which only the former timeline has.
func restoreToMoments(t *testing.T, c *cluster) {
	load := c.write(t, "meanwhile") // its table must be there at that moment
	w := c.write(t, "moment")
	rows := func() time.Time {
		for range 10 {
			w.flows(t, 10*time.Second)
		}
		return time.Now()
	}
	moment, later := rows(), rows()
	rows() // that are to go
	w.stop()
	r := pgrun(t, c.restore(at(moment))...).want(t, 0)
	load.flows(t, time.Minute)
	load.stop()
	t.Logf("measured: restored in %.0f s, of which nobody could write for %.0f s", r.took.Seconds(), load.Ledger.Longest().Length().Seconds())
	c.hasUntil(t, w, moment)
	c.whole(t, 2*time.Minute)

	app(t, c.leader(t), "INSERT INTO moment VALUES (0)") // which the former timeline does not have
	c.killed(t, c.restore(at(later)))
	c.hasUntil(t, w, later)
	c.whole(t, 2*time.Minute)
	c.connects(t, time.Minute)
}

// hasUntil holds when what was acknowledged before the moment is there, and nothing that was written after it.
func (c *cluster) hasUntil(t *testing.T, w *traffic, moment time.Time) {
	t.Helper()
	last := w.Ledger.LastBefore(moment)
	// One row may have been on its way at that moment.
	if got := app(t, c.leader(t), fmt.Sprintf("SELECT min(id) = 1 AND count(*) = max(id) AND max(id) BETWEEN %d AND %d FROM moment", last, last+1)); got != "t" {
		t.Errorf("the last row before the moment is %d, and the table has %s", last, app(t, c.leader(t), "SELECT min(id), count(*), max(id) FROM moment"))
	}
}

// restoreChanges is less than the steps that a restore changes before it is over.
const restoreChanges = 12

// killed kills the controller at some step of a restore. The same command ends it.
func (c *cluster) killed(t *testing.T, restore []string) {
	t.Helper()
	killAtChange(t, 1+rand.N(restoreChanges), restore...)
	c.unlocked(t)
	pgrun(t, restore...).want(t, 0)
}

// restoreGivenUp kills the controller while the members stop. Nobody else may start them then, and every row comes back. Then the
// same restore is done: it is to all that was written, so every row is there too.
func restoreGivenUp(t *testing.T, c *cluster) {
	restore := c.restore("latest=true")
	pgrun(t, "pause.yml", "-i", c.Inventory()).want(t, 0)
	pgrun(t, restore...).want(t, gateRefused).says(t, "run resume.yml")
	pgrun(t, "resume.yml", "-i", c.Inventory()).want(t, 0)

	w := c.write(t, "given_up")
	p := begin(t.Context(), t, restore...)
	eventually(t, 2*time.Minute, func(ctx context.Context) error {
		for _, h := range c.Databases() {
			if _, err := h.Exec(ctx, "systemctl", "is-active", "patroni"); err != nil {
				return nil
			}
		}
		return errors.New("all members run")
	})
	must(t, p.cmd.Process.Signal(syscall.SIGKILL))
	p.end(t)
	c.unlocked(t)
	c.site(t).want(t, gateRefused).says(t, "restore-undo.yml")
	pgrun(t, "restore-undo.yml", "-i", c.Inventory()).want(t, 0)
	w.flows(t, time.Minute)
	c.whole(t, 2*time.Minute)
	pgrun(t, restore...).want(t, 0)
	w.flows(t, time.Minute)
	w.end(t, "restore given up, and done", 2*time.Minute)
	c.whole(t, 2*time.Minute)
}
