package handover

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
)

// readBackupSession returns when a backup's session was last active, or 0. pgBackRest keeps one on the primary and one
// on the replica that it reads, and fails if it loses either.
const readBackupSession = `SELECT coalesce(extract(epoch FROM pg_catalog.max(coalesce(state_change, backend_start))), 0)
  ::pg_catalog.int8 FROM pg_catalog.pg_stat_activity
  WHERE application_name OPERATOR(pg_catalog.=) 'pgBackRest [backup]' AND client_addr IS NULL;
`

// WaitForBackup returns a step that waits while a backup uses this host's server. It passes if the server cannot be
// queried: a restart may repair that.
//
// Gauge: the backup's, from the host that takes it; without that host, the activity of its session.
func WaitForBackup(server postgres.Server) modules.Module {
	const name = "no backup reads this server"
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		active, _ := findBackup(ctx, r, server)
		if active == 0 {
			return nil, nil
		}
		wait := modules.Until{Name: name, Deadline: gauge.Standstill, Met: followBackup(server)}
		return &modules.Change{Summary: backupRuns, Waits: true, Deadline: gauge.Deadline,
			Label: modules.VerbWait.Of("for the running backup to finish").Because("it would fail if PostgreSQL stopped"),
			Apply: func(ctx context.Context, h modules.Host) error { return modules.Wait(ctx, h, wait) }}, nil
	}
	return modules.Func{Name: name, Find: find}
}

const backupRuns = "a backup is running, and would fail if PostgreSQL stopped"

func findBackup(ctx context.Context, r modules.Reader, server postgres.Server) (active int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	err = server.Query(ctx, r, "postgres", readBackupSession, nil, &active)
	return active, err
}

func followBackup(server postgres.Server) func(context.Context, modules.Reader) (string, error) {
	began, next := time.Now(), time.Now()
	return func(ctx context.Context, r modules.Reader) (string, error) {
		active, err := findBackup(ctx, r, server)
		if active == 0 {
			return "", err
		}
		if !time.Now().Before(next) { // ever more seldom, since each reading is a login
			gauge.Report(ctx, readBackupGauge(ctx, active))
			next = time.Now().Add(min(2*time.Second+time.Since(began)/20, gauge.Standstill/4))
		}
		return backupRuns, nil
	}
}

func readBackupGauge(ctx context.Context, active int64) gauge.Reading {
	if reading, isKnown := queries.ReadBackupGauge(ctx); isKnown {
		return reading
	}
	return gauge.Reading{What: "the backup's session", Pulse: active}
}
