//go:build integration

package large_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

func (b *benchLab) takeBackup(t *testing.T, kind string) benchFigure {
	t.Helper()
	f := benchTimePgrun(func() { b.runPlaybook(t, "backup.yml", "-e", "type="+kind) })
	f.note, b.isBackedUp = b.describeBackup(t, kind), true
	return f
}

// takeBareBackup reads from the replica, as pgrun does.
func (b *benchLab) takeBareBackup(t *testing.T, kind string) benchFigure {
	t.Helper()
	f := benchTimeBare(func() {
		b.runShell(t, b.store, "pgbackrest backup --stanza=production --backup-standby --process-max=$cores --type="+kind)
	})
	f.note, b.isBackedUp = b.describeBackup(t, kind), true
	return f
}

// describeBackup returns the size of the newest backup, which must be of that kind.
func (b *benchLab) describeBackup(t *testing.T, kind string) string {
	t.Helper()
	var stanzas []struct {
		Backup []struct {
			Type string
			Info struct{ Repository struct{ Delta float64 } }
		}
	}
	harness.Must(t, json.Unmarshal([]byte(b.runShell(t, b.store, "pgbackrest info --output=json")), &stanzas))
	newest := stanzas[0].Backup[len(stanzas[0].Backup)-1]
	if newest.Type != kind {
		t.Fatalf("the newest backup is %s, want %s", newest.Type, kind)
	}
	return fmt.Sprintf("stores %.0f MB", newest.Info.Repository.Delta/1e6)
}

// measureFullBackup judges the tuned variant, since a backup leaves most cores to the clients by default.
func (b *benchLab) measureFullBackup(t *testing.T) {
	b.record(t, benchDefault, func(t *testing.T) benchFigure {
		b.awaitIdle(t)
		return b.takeBackup(t, "full")
	})
	b.record(t, benchBare, func(t *testing.T) benchFigure {
		b.awaitIdle(t)
		return b.takeBareBackup(t, "full")
	})
	b.record(t, benchTuned, func(t *testing.T) benchFigure {
		b.setProcesses(t, b.cores)
		defer b.setProcesses(t, 0)
		b.awaitIdle(t)
		return b.takeBackup(t, "full")
	})
	b.checkCopyBudget(t, benchTuned)
}

// changeRows updates another 1 % of every table after a backup. The rows are that far apart.
func (b *benchLab) changeRows(t *testing.T, distance int) {
	t.Helper()
	b.ensureBackup(t)
	b.changes++
	harness.AppSQL(t, b.Leader(t), fmt.Sprintf(`DO $$ BEGIN FOR n IN 0..%[1]d LOOP
		EXECUTE 'UPDATE t' || n || ' SET version = version + 1 WHERE id = ANY($1)'
		USING ARRAY(SELECT (%[2]d * %[3]d + i * %[4]d) %% %[5]d FROM generate_series(1, %[3]d) i); END LOOP; END $$`,
		b.tables-1, b.changes, benchTableRows/100, distance, benchTableRows))
	b.isBackedUp = false
	b.awaitIdle(t)
}

func (b *benchLab) measureIncremental(t *testing.T) {
	b.record(t, benchDefault, func(t *testing.T) benchFigure {
		b.changeRows(t, 1)
		return b.takeBackup(t, "incr")
	})
	b.record(t, benchBare, func(t *testing.T) benchFigure {
		b.changeRows(t, 1)
		return b.takeBareBackup(t, "incr")
	})
}

// measureScattered changes every hundredth row, which is the worst case of a block incremental backup.
func (b *benchLab) measureScattered(t *testing.T) {
	b.record(t, benchDefault, func(t *testing.T) benchFigure {
		b.changeRows(t, 100)
		return b.takeBackup(t, "incr")
	})
}

// measurePgbench compares pgbench's top rate during a full backup with that just before it.
func (b *benchLab) measurePgbench(t *testing.T) {
	b.record(t, benchDefault, func(t *testing.T) (f benchFigure) {
		leader := b.Leader(t)
		b.runShell(t, leader, "pgbench -iq -s 4 app")
		defer b.runShell(t, leader, "pgbench -i -I d app")
		b.awaitIdle(t)
		harness.Exec(t, leader, "systemd-run", "--collect", "--unit=pgbench", "--uid=postgres",
			"pgbench", "-n", "-c", "4", "-T", "900", "app")
		defer harness.Exec(t, leader, "systemctl", "stop", "pgbench")
		measureRate := func(work func()) float64 {
			const query = "SELECT pg_snapshot_xmax(pg_current_snapshot())"
			first, began := benchParseNumber(t, b.awaitRow(t, leader, query)), time.Now()
			work()
			return (benchParseNumber(t, b.awaitRow(t, leader, query)) - first) / time.Since(began).Seconds()
		}
		time.Sleep(2 * time.Second) // it connects and fills the buffers
		// This pause is the period that is measured.
		before := measureRate(func() { time.Sleep(8 * time.Second) })
		during := measureRate(func() { f = b.takeBackup(t, "full") })
		f.note = fmt.Sprintf("%.0f transactions a second before the backup, %.0f during it: %.2f",
			before, during, during/before)
		return f
	})
}
