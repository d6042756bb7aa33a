package backupstatus

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/runner"
)

// RuntimeDir returns the RuntimeDirectory of a unit that publishes its progress.
func RuntimeDir(unit string) string { return strings.TrimSuffix(unit, ".service") }

// ReadProgress returns how far a backup, restore test or copy is. It returns the zero value if the unit does not run,
// or is from an earlier release.
func ReadProgress(ctx context.Context, r modules.Reader, unit string) (p gauge.Progress) {
	text, _ := r.ReadFile(ctx, "/run/"+RuntimeDir(unit)+"/"+backup.ProgressFile, 0)
	if json.Unmarshal(text, &p) != nil {
		return gauge.Progress{}
	}
	p.What, p.Unit = journald.Clean(p.What), gauge.Unit(journald.Clean(string(p.Unit))) // restored data may be hostile
	return p
}

// GaugeOf returns the gauge of such a unit, for a job.
func GaugeOf(unit string) func(context.Context, modules.Reader) (gauge.Reading, error) {
	return func(ctx context.Context, r modules.Reader) (gauge.Reading, error) {
		return ReadProgress(ctx, r, unit).Reading, nil
	}
}

func (h Host) showProgress(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	for _, u := range h.Units {
		observe.AddProgress(&status, ReadProgress(ctx, o, u.Name))
	}
	if h.TestUnit != "" {
		observe.AddProgress(&status, ReadProgress(ctx, o, h.TestUnit))
		observe.AddProgress(&status, ReadProgress(ctx, o, h.Copy.Unit))
	}
	return status, nil
}

// ReadBackupGauge returns that of the backup that runs, or the zero value. Of several, all but one wait.
func (h Host) ReadBackupGauge(ctx context.Context, r modules.Reader) (running gauge.Reading) {
	for _, u := range h.Units {
		if p := ReadProgress(ctx, r, u.Name); p.What != "" && running.Unit == "" {
			running = p.Reading
		}
	}
	return running
}

// ExplainUnfinished returns why the last restore test, which must have ended, has not judged the backup, or "".
func ExplainUnfinished(ctx context.Context, r modules.Reader, report string) string {
	text, err := r.ReadFile(ctx, backup.UnfinishedFile(report), 0)
	if err != nil {
		return ""
	}
	return cmp.Or(journald.Clean(string(text)), "it was stopped or killed")
}
