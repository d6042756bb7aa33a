//go:build integration || bench

package harness

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// SwitchWAL finishes the current segment, and returns its name. It writes first: PostgreSQL does not switch an empty
// segment, and since version 17 still returns that one's name.
func SwitchWAL(t *testing.T, leader *lab.Host) string {
	t.Helper()
	segment, offset, _ := strings.Cut(SQL(t, leader, "SELECT s.* FROM (SELECT pg_switch_wal() lsn "+
		"FROM pg_logical_emit_message(false, 'lab', '')) w, pg_walfile_name_offset(lsn) s"), "|")
	t.Logf("%s ends after %s bytes", segment, offset)
	return segment
}

// AwaitArchived waits until a segment is archived.
func (c *Cluster) AwaitArchived(t *testing.T, segment string) {
	t.Helper()
	Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		archived, err := c.Leader(t).Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-XAtqc",
			"SELECT last_archived_wal >= '"+segment+"' FROM pg_stat_archiver")
		if err == nil && archived != "t\n" {
			err = fmt.Errorf("%s is not archived yet", segment)
		}
		return err
	})
}

// RestoreArgs returns the arguments that restore the cluster to a recovery target.
func (c *Cluster) RestoreArgs(target string) []string {
	return []string{"restore.yml", "-i", c.Inventory(), "-e", target, "-e", "consent=production"}
}

func TimeTarget(moment time.Time) string { return "time=" + moment.UTC().Format(time.RFC3339Nano) }

// CheckRowsUntil checks that the table has all rows acknowledged before moment, and none written after it.
func (c *Cluster) CheckRowsUntil(t *testing.T, w *Traffic, moment time.Time) {
	t.Helper()
	last := w.Ledger.LastBefore(moment)
	// One row may have been in flight at that moment.
	if got := AppSQL(t, c.Leader(t), fmt.Sprintf("SELECT min(id) = 1 AND count(*) = max(id) AND max(id) BETWEEN %d AND "+
		"%d FROM moment", last, last+1)); got != "t" {
		t.Errorf("the last row before the moment is %d, and the table has %s", last,
			AppSQL(t, c.Leader(t), "SELECT min(id), count(*), max(id) FROM moment"))
	}
}
