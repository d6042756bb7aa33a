//go:build integration

package backups

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// restore is a restore to a point at which a client was writing.
type restore struct {
	*harness.Cluster
	*harness.Traffic
	table      string
	args       []string
	from, to   time.Time // the target lies between them
	promotedAt time.Time // when a run first reported a leader on the restored data
}

func beginRestore(t *testing.T, c *harness.Cluster, table string,
	target func(*testing.T, *harness.Cluster) []string) *restore {
	t.Helper()
	e := c.PrintedEndpoint(t)
	e.Patience = 0
	r := &restore{Cluster: c, Traffic: harness.WriteTo(t, e, table), table: table, from: time.Now()}
	r.args = []string{"restore.yml", "-i", c.Inventory(), "-e", "consent=minimum"}
	for _, variable := range target(t, c) {
		r.args = append(r.args, "-e", variable)
	}
	r.to = time.Now()
	for range 10 {
		r.AwaitWrites(t, 10*time.Second) // rows that the restore discards
	}
	return r
}

func (r *restore) recordEvent(e harness.Event) {
	if r.promotedAt.IsZero() && e.Play == "the others follow" {
		r.promotedAt = time.Now()
	}
}

// checkRestored checks that the table has all rows up to the target, none between the target and the end of the old
// data, and all rows written after the restore.
func (r *restore) checkRestored(t *testing.T, ended harness.Result) {
	t.Helper()
	ended.Want(t, 0)
	r.AwaitWrites(t, time.Minute)
	r.Stop()
	var last, next, end int64
	gaps := harness.AppSQL(t, r.Leader(t), "SELECT string_agg(id || ' ' || next, ', ') FROM (SELECT id, lead(id) OVER "+
		"(ORDER BY id) AS next FROM "+r.table+") AS rows WHERE next > id + 1")
	if _, err := fmt.Sscanf(gaps+" "+harness.AppSQL(t, r.Leader(t), "SELECT max(id) FROM "+r.table), "%d %d %d", &last,
		&next, &end); err != nil {
		t.Fatalf("the table lacks %q: %v", gaps, err)
	}
	first, maxLast, pending := r.Ledger.LastBefore(r.from), r.Ledger.LastBefore(r.to)+1, r.Ledger.LastBefore(r.promotedAt)+
		1
	if last < first || last > maxLast || next > pending || end < int64(r.Ledger.Acked()) {
		t.Errorf("rows %d to %d are gone, and %d is the last: want the first of them after %d to %d, no more than to %d, "+
			"and %d as the last", last+1, next-1, end, first, maxLast, pending-1, r.Ledger.Acked())
	}
	r.CheckHealthy(t)
}

func toTime(*testing.T, *harness.Cluster) []string { return []string{harness.TimeTarget(time.Now())} }

func toTransaction(t *testing.T, c *harness.Cluster) []string {
	return []string{"xid=" + harness.AppSQL(t, c.Leader(t), "SELECT pg_current_xact_id()"), "timeline=latest"}
}

func toPosition(t *testing.T, c *harness.Cluster) []string {
	return []string{"lsn=" + harness.AppSQL(t, c.Leader(t), "SELECT pg_current_wal_insert_lsn()"), "timeline=latest"}
}

func toPoint(t *testing.T, c *harness.Cluster) []string {
	harness.AppSQL(t, c.Leader(t), "SELECT pg_create_restore_point('before the mistake')")
	return []string{"name='before the mistake'", "timeline=latest"}
}

// toBackup takes a backup and returns it as the restore target.
func toBackup(t *testing.T, c *harness.Cluster) []string {
	harness.Run(t, "backup.yml", "-i", c.Inventory()).Want(t, 0)
	var has []struct{ Backup []struct{ Label string } }
	harness.Must(t, json.Unmarshal([]byte(harness.Exec(t, c.Host("vote1"), "runuser", "-u", "postgres", "--", "pgbackrest",
		"info", "--output=json")), &has))
	return []string{"set=" + has[0].Backup[len(has[0].Backup)-1].Label}
}
