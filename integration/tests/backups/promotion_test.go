//go:build integration

package backups

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// TestReachAcrossPromotions follows "can restore" while new leaders queue WAL that the repository has already.
func TestReachAcrossPromotions(t *testing.T) {
	t.Parallel()
	c := startWithBackupHosts(t, "reach", "")
	var newest string
	check := func(when string) (line string) {
		r := harness.Run(t, "status", "-i", c.Inventory())
		found := regexp.MustCompile(`can restore \w+: up to (\S+ \S+), from vote1(;.{0,80})?`).FindStringSubmatch(r.Output())
		if found == nil || found[1] < newest {
			t.Fatalf("%s, a restore no longer reaches %s:\n%s", when, newest, r.Stdout)
		}
		t.Logf("%s: %s", when, found[0])
		newest = found[1]
		return found[0]
	}
	for range 2 {
		for range 3 {
			harness.SQL(t, c.Leader(t), "SELECT pg_sleep(2)")
			c.AwaitArchived(t, switchSegment(t, c))
		}
		check("before the switchover")
		harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0)
		check("after the switchover")
	}

	// The archiver may have been faster than status. So stop it, and queue the inherited WAL again.
	leader := c.Leader(t)
	c.AwaitArchived(t, switchSegment(t, c))
	check("on the new timeline")
	archiver := harness.SQL(t, leader, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'")
	harness.Exec(t, leader, "sh", "-ec", "kill -STOP "+archiver+"; runuser -u postgres /etc/pgbackrest/archive-inherited")
	harness.AwaitAnswer(t, leader, "postgres",
		"SELECT count(*) > 3 FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'", "t")
	if line := check("with inherited WAL"); strings.Contains(line, "of WAL wait") {
		t.Errorf("archived WAL is counted: %s", line)
	}
	before, segment := newest, switchSegment(t, c)
	harness.SQL(t, leader, "SELECT pg_sleep(6)")
	if line := check("with new WAL"); !strings.Contains(line, "17 MB of WAL wait") || newest != before {
		t.Errorf("one segment waits since %s: %s", before, line)
	}
	harness.Exec(t, leader, "sh", "-c", "kill -CONT "+archiver)
	c.AwaitArchived(t, segment)
	check("without a backlog")
	harness.Must(t, leader.Kill(t.Context()))
	check("without a leader")
}
