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

// promoteWithStalePadding promotes a replica whose copy of an archived segment ends in bytes of a recycled file.
func promoteWithStalePadding(t *testing.T, c *harness.Cluster, repositories ...*lab.Host) {
	t.Helper()
	switchSegment(t, c) // the next one is nearly all padding
	leader, segment := c.Leader(t), switchSegment(t, c)
	for _, h := range repositories {
		awaitSegment(t, c, h, segment, time.Minute)
	}
	for _, h := range c.Databases() {
		if h == leader {
			continue
		}
		harness.AwaitAnswer(t, h, "postgres",
			fmt.Sprintf("SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name = '%s.done'", segment), "1")
		file := harness.SQL(t, h, "SHOW data_directory") + "/pg_wal/" + segment
		harness.Exec(t, h, "dd", "if="+file, "of="+file, "bs=8k", "count=1", "seek=2047", "conv=notrunc")
	}
	harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0)
	leader = c.Leader(t)
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := leader.Exec(ctx, "grep", "-r", segment+" differs only in its padding", "/var/log/postgresql")
		return err
	})
	next := switchSegment(t, c)
	harness.AwaitAnswer(t, leader, "postgres", countQueued, "0")
	for _, h := range repositories {
		awaitSegment(t, c, h, next, time.Minute)
	}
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

// TestStalePadding has one repository, and TestSeveralBackupHosts has two.
func TestStalePadding(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "padding", Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	text := strings.NewReplacer(
		"  children:\n", "  children:\n    backup: {hosts: {vote1: {}}}\n",
		"    patroni:\n", "    pgbackrest: {cipher_pass: !file secrets/backups}\n    patroni:\n",
	).Replace(harness.ReadExample(t, "bare-minimum"))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text))
	c.Site(t).Want(t, 0)
	first := c.Leader(t)
	promoteWithStalePadding(t, c, c.Host("vote1"))
	promoteWithOldTimelineEnd(t, c, first, c.Host("vote1"))
	harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0)
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
}
