//go:build integration

package backups

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const countQueued = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'"

// spoilPadding archives some segments, and ends the replicas' copies of most of them in bytes of a recycled file. It
// returns those. Since 2.59, pgBackRest gets one file past a duplicate, so two of them are neighbours.
func spoilPadding(t *testing.T, c *harness.Cluster, repositories ...*lab.Host) (stale []string) {
	t.Helper()
	leader, last := c.Leader(t), switchSegment(t, c) // the next ones are nearly all padding
	for _, isStale := range []bool{true, true, false, true, false} {
		if last = switchSegment(t, c); isStale {
			stale = append(stale, last)
		}
	}
	for _, h := range repositories {
		awaitSegment(t, c, h, last, time.Minute)
	}
	for _, h := range c.Databases() {
		if h == leader {
			continue
		}
		harness.AwaitAnswer(t, h, "postgres",
			fmt.Sprintf("SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name = '%s.done'", last), "1")
		for _, segment := range stale {
			file := harness.SQL(t, h, "SHOW data_directory") + "/pg_wal/" + segment
			harness.Exec(t, h, "dd", "if="+file, "of="+file, "bs=8k", "count=1", "seek=2047", "conv=notrunc")
		}
	}
	return stale
}

// awaitNewTimeline waits until the repositories have what a restore needs to reach the new leader's WAL.
func awaitNewTimeline(t *testing.T, c *harness.Cluster, stale []string, repositories ...*lab.Host) {
	t.Helper()
	leader, next := c.Leader(t), switchSegment(t, c)
	for _, h := range repositories {
		awaitSegment(t, c, h, next, 2*time.Minute)
		harness.Exec(t, h, "sh", "-c", "ls "+repositoryDir+"/archive/*/*/"+next[:8]+".history")
	}
	for _, segment := range stale {
		harness.Eventually(t, time.Minute, func(ctx context.Context) error {
			_, err := leader.Exec(ctx, "grep", "-r", segment+" differs only in its padding", "/var/log/postgresql")
			return err
		})
	}
}

// promoteWithStalePadding promotes a replica whose copies of archived segments differ in their padding.
func promoteWithStalePadding(t *testing.T, c *harness.Cluster, repositories ...*lab.Host) {
	t.Helper()
	stale := spoilPadding(t, c, repositories...)
	harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0)
	awaitNewTimeline(t, c, stale, repositories...)
	harness.AwaitAnswer(t, c.Leader(t), "postgres", countQueued, "0")
}

// promoteWithOldTimelineEnd promotes a former leader whose last segment of timeline 1 differs from the archived copy.
func promoteWithOldTimelineEnd(t *testing.T, c *harness.Cluster, former, repository *lab.Host) {
	t.Helper()
	leader := c.Leader(t)
	wal := harness.SQL(t, leader, "SHOW data_directory") + "/pg_wal"
	segment := harness.SQL(t, leader, "SELECT left(name, 24) FROM pg_ls_waldir() WHERE name LIKE '%.partial'")
	const queue = "rm -f archive_status/$2.done; touch archive_status/$2.ready"
	runInWAL := func(h *lab.Host, script string) {
		harness.Exec(t, h, "runuser", "-u", "postgres", "--", "sh", "-ec", "cd $1; "+script, "sh", wal, segment)
	}
	// The shutdown checkpoint is the only record, so these bytes follow the timeline's end in the same page.
	runInWAL(leader, "cp $2.partial $2; echo recycled | dd of=$2 bs=1 seek=8000 conv=notrunc; "+queue)
	switchSegment(t, c)
	harness.AwaitAnswer(t, leader, "postgres", countQueued, "0")
	runInWAL(former, queue)
	harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0)
	awaitSegment(t, c, repository, switchSegment(t, c), time.Minute)
	harness.AwaitAnswer(t, former, "postgres", countQueued, "0")
	harness.Exec(t, former, "grep", "-r", segment+" is superseded", "/var/log/postgresql")
}

// startWithBackupHosts builds a cluster of two members, with a repository on vote1 and on each further host.
func startWithBackupHosts(t *testing.T, name, release string, further ...string) *harness.Cluster {
	t.Helper()
	hosts := append([]string{"db1", "db2", "vote1"}, further...)
	c := harness.StartLab(t, lab.Config{Name: name, Release: release, Ready: true, Hosts: hosts})
	addresses, group := "", "vote1: {}"
	for i, host := range further {
		addresses += fmt.Sprintf("    %s: {ansible_host: 10.0.0.%d}\n", host, 31+i)
		group += ", " + host + ": {}"
	}
	text := strings.NewReplacer(
		"  children:\n", addresses+"  children:\n    backup: {hosts: {"+group+"}}\n",
		"    patroni:\n", "    pgbackrest: {cipher_pass: !file secrets/backups}\n    patroni:\n",
	).Replace(harness.ReadExample(t, "bare-minimum"))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text))
	c.Site(t).Want(t, 0)
	t.Logf("measured: %s", harness.Exec(t, c.Host("vote1"), "dpkg-query", "--show", "pgbackrest"))
	return c
}

// TestStalePadding has one repository, and TestSeveralBackupHosts has two.
func TestStalePadding(t *testing.T) {
	t.Parallel()
	checkDuplicates(t, startWithBackupHosts(t, "padding", ""))
}

// TestStalePaddingNewest has a pgBackRest that leaves the rest of the queue alone after a duplicate.
func TestStalePaddingNewest(t *testing.T) {
	t.Parallel()
	checkDuplicates(t, startWithBackupHosts(t, "padding-newest", "forky"))
}

// killingWrapper leaves half of the copy that a duplicate is compared with, twice. It first kills itself, and then
// archive_command.
const killingWrapper = `#!/bin/sh
for to; do :; done
case "$1 $to" in "archive-get /var/spool/pgbackrest/"*)
  for victim in own:$$ parent:$PPID; do
    mkdir /var/lib/postgresql/killed-${victim%:*} 2>/dev/null || continue
    /usr/bin/pgbackrest "$@"; truncate -s 8M "$to"; kill -9 ${victim#*:}; exit
  done
esac
exec /usr/bin/pgbackrest "$@"`

func checkDuplicates(t *testing.T, c *harness.Cluster) {
	first := c.Leader(t)
	for _, h := range c.Databases() {
		harness.Exec(t, h, "sh", "-ec", `printf '%s\n' "$1" >$0; chmod 755 $0`, "/usr/local/bin/pgbackrest", killingWrapper)
	}
	promoteWithStalePadding(t, c, c.Host("vote1"))
	harness.Exec(t, c.Leader(t), "sh", "-exc",
		"test -d /var/lib/postgresql/killed-parent; ! ls /var/spool/pgbackrest/*-repo1-*")
	promoteWithOldTimelineEnd(t, c, first, c.Host("vote1"))
	harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0)
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
}

// TestStalePaddingInOutage promotes while one of two repositories is down: PostgreSQL is stuck on the history file.
func TestStalePaddingInOutage(t *testing.T) {
	t.Parallel()
	c := startWithBackupHosts(t, "padding-outage", "forky", "backup1")
	down, other := c.Host("backup1"), c.Host("vote1")
	stale := spoilPadding(t, c, down, other)
	harness.Exec(t, down, "systemctl", "stop", "pgbackrest")
	former := c.Leader(t)
	harness.Exec(t, former, "systemctl", "stop", "patroni")
	for _, h := range c.Databases() {
		if h != former {
			harness.AwaitAnswer(t, h, "postgres", "SELECT pg_is_in_recovery()", "f")
		}
	}
	harness.Exec(t, former, "systemctl", "start", "patroni")
	c.AwaitMembers(t, 2*time.Minute)
	awaitNewTimeline(t, c, stale, other)
	harness.Exec(t, down, "systemctl", "start", "pgbackrest")
	awaitNewTimeline(t, c, stale, down)
	harness.AwaitAnswer(t, c.Leader(t), "postgres", countQueued, "0")
	harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0)
}
