package backupstatus

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/internal/hostcmd/reindex"
	"github.com/pgrun/pgrun/internal/service/alerts"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// ValuesOf describes a backup to scripts.
func ValuesOf(b repo.Backup) runner.Values {
	return runner.Values{
		Fields:  values.Fields{"backup_label": b.Label, "backup_type": b.Type, "backup_end": values.FormatTime(b.End())},
		Figures: values.Figures{"size_bytes": b.Info.Size, "stored_bytes": b.Info.Repository.Delta},
	}
}

// backupFacts summarizes the backups in the repositories.
func (h Host) backupFacts(ctx context.Context, o *runner.Observer) ([]runner.Fact, error) {
	if len(h.Filled) == 0 {
		return nil, nil
	}
	info, err := repo.Read(ctx, o, repo.Of(o.View))
	if err != nil {
		return nil, err
	}
	var status runner.Status
	if last, there := info.Last(0); there {
		status.AddValues(details.FactLastBackup, formatMinute(last.End())+", "+last.Type, ValuesOf(last))
		// A refreshed clone and a major upgrade leave backups of the former data.
		oldest := slices.IndexFunc(info.Backups, func(b repo.Backup) bool { return info.SameCluster(b, last) })
		since := skipLostHistory(ctx, o, info, max(oldest, 0)).End()
		status.AddValues("restorable since", formatMinute(since), values.Field("restorable_since", values.FormatTime(since)))
		status.AddValues("size", repo.Size(last.Info.Size), values.Figure("size_bytes", last.Info.Size))
	}
	if !o.Host.In(runner.Backups) {
		return status.Facts, nil // only backup hosts run restore tests
	}
	checked, err := LastTrial(ctx, o, h.Report)
	if err != nil {
		return status.Facts, fmt.Errorf("cannot read the report of the last restore test: %w", err)
	}
	when := "none"
	if checked.Ended > 0 {
		when = formatMinute(time.Unix(checked.Ended, 0))
	}
	status.AddValues("last trial", when, values.Field("last_restore_test", values.FormatTime(time.Unix(checked.Ended, 0))))
	if len(checked.Shrunk) > 0 { // not a fault: queue tables are emptied all the time
		status.AddValues("shrunk", checked.Shrunk[0], runner.Values{})
	}
	return status.Facts, nil
}

// LastTrial reads the report of the last restore test. The report is empty if there was none.
func LastTrial(ctx context.Context, r modules.Reader, path string) (last backup.Report, err error) {
	text, err := r.ReadFile(ctx, path, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return last, nil
	}
	if err != nil {
		return last, err
	}
	return last, json.Unmarshal(text, &last)
}

// maxUntested is the threshold of the alert BackupNotVerified.
const maxUntested = 15 * 24 * time.Hour

// noteUntestedBackups counts from the oldest backup if no restore test has passed yet.
func (h Host) noteUntestedBackups(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if h.Trial == "" || o.HasMonitor() {
		return status, nil
	}
	last, _ := LastTrial(ctx, o, h.Report) // backupFacts reports both errors
	info, _ := repo.Read(ctx, o, repo.Of(o.View))
	if len(info.Backups) == 0 {
		return status, nil
	}
	if since := time.Unix(cmp.Or(last.Ended, info.Backups[0].End().Unix()), 0); time.Since(since) > maxUntested {
		status.Notes = []runner.Note{{Subject: "restore test", Text: advice.Format("none has passed on %s since %s: %s",
			o.Host.Name, formatMinute(since), advice.Run("backup-verify.yml"))}}
	}
	return status, nil
}

// checkRestoreTest reports a failed restore test. The failure does not block rolling operations, because an upgrade may
// be the fix.
func (h Host) checkRestoreTest(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if h.Trial == "" {
		return status, nil
	}
	last, err := o.Unit(ctx, h.Trial+".service")
	if err != nil {
		return status, err
	}
	f := runner.Finding{Code: fault.RestoreTestUnfinished} // without a layer, an unfinished test hides no failed backup
	if last.ActiveState != "failed" {
		// The host went down during the test. A test that has only just begun has a newer directory.
		dir, _ := modules.Lookup(ctx, o, h.TestDir)
		if dir != nil && !last.Running() && time.Since(dir.ModTime) > time.Minute {
			status.AddFindings(f.Cure("an interrupted restore test has left its data in "+h.TestDir,
				advice.Say("to delete the data and repeat the test, ").Run("backup-verify.yml")))
		}
		return status, nil
	}
	if why := ExplainUnfinished(ctx, o, h.Report); why != "" {
		status.AddFindings(f.Cure("the last restore test did not finish", advice.Run("backup-verify.yml")).
			Explain("This says nothing about the backup. The cause: %s.", why))
		return status, nil
	}
	f.Code, f.Layer = fault.RestoreTestFailed, runner.LayerArchive
	if rejected := ExplainRejected(ctx, o, h.Report, last); rejected != nil {
		status.AddFindings(observe.FromError(f, rejected))
		return status, nil
	}
	f.Hinders, f.Harm = runner.Restore, "the newest backup may be unusable"
	status.AddFindings(f.Cure("the last restore test failed",
		advice.Run("backup.yml", "-e", "type=full").Say("; then ").Run("backup-verify.yml").
			Say("; ").Add(journald.More(o.Host.Name, h.Trial))).
		Explain("The backup may be unusable. The unit %s.", journald.Quote(ctx, o, h.Trial, last.Started)))
	return status, nil
}

// ExplainRejected returns an error if the unit's last restore test failed only for indexes, which REINDEX repairs.
// Otherwise, and if that is unknown, it returns nil.
func ExplainRejected(ctx context.Context, r modules.Reader, report string, test *modules.Unit) error {
	file, _ := modules.Lookup(ctx, r, reindex.File(report))
	if file == nil || file.ModTime.Before(test.Started) { // from an earlier restore test
		return nil
	}
	text, _ := r.ReadFile(ctx, reindex.File(report), 0)
	var indexes []reindex.Index
	if json.Unmarshal(text, &indexes) == nil && len(indexes) > 0 {
		return observe.AsError(runner.Finding{Code: fault.RestoreTestFailed}.Cure(
			"the last restore test failed, because pg_amcheck rejects indexes",
			reindex.Advise(indexes).Say("; then ").Run("backup-verify.yml")))
	}
	return nil
}

// Well is the health check. It passes if every repository has a backup as recent as the schedule requires.
func (h Host) Well(ctx context.Context, o *runner.Observer) error {
	if len(h.Filled) == 0 || rest.Standby(ctx, o, o.View) {
		return nil
	}
	// in `pgrun status`, other checks query the repositories meanwhile
	late, unknown := alerts.BackupAge(ctx, o, h.Calendars)
	info, err := repo.Read(ctx, o, repo.Of(o.View))
	if err := cmp.Or(err, unknown); err != nil {
		return err
	}
	for _, p := range h.Filled {
		if err := info.Of(p.Number).Err(); err != nil {
			return unusableRepository(fault.RepositoryUnreadable, p).Wrap(fmt.Errorf("%s: %w", p, err))
		}
		last, there := info.Last(p.Number)
		switch {
		case !there:
			return p.noBackupError(ctx, o, info.Of(p.Number))
		case late > 0 && time.Since(last.End()) > late && !info.Status.Lock.Backup.Held:
			what := fmt.Sprintf("the newest backup in %s is from %s", p, formatMinute(last.End()))
			return observe.AsError(backupFault(o.View, fault.BackupOverdue, p.Name).Cure(what, advice.Run("backup.yml")).
				Explain("The schedule calls for a newer backup. %s.", describeAttempts(ctx, o, last.End())))
		case last.Error:
			damage := DescribeDamage(ctx, o, info, last)
			f := runner.Finding{Code: fault.BackupDamaged, Object: p.Name, Layer: runner.LayerArchive, Hinders: runner.Restore}
			f.Harm = "restored data may have damaged pages"
			return observe.AsError(f.Cure(fmt.Sprintf("the newest backup in %s has damaged pages", p), damage.Repair).
				Explain("The backup found pages with wrong checksums%s.", damage.Where))
		}
	}
	return nil
}

// describeAttempts returns what this host's backups have complained about since a time.
func describeAttempts(ctx context.Context, o *runner.Observer, since time.Time) string {
	if messages := journald.Errors(journald.Read(ctx, o, backupUnits(o.View), since)); len(messages) > 0 {
		return "Since then, pgBackRest has logged: " + strings.Join(messages, "; ")
	}
	return "No later backup has logged an error"
}

// noBackupError explains why a repository has no backup.
func (p Repository) noBackupError(ctx context.Context, o *runner.Observer, state repo.State) error {
	if state.Empty() {
		if err := p.RefuseGone(ctx, o); err != nil {
			return unusableRepository(fault.RepositoryEmpty, p).Wrap(err)
		}
	}
	return observe.AsError(backupFault(o.View, fault.BackupMissing, p.Name).Cure(p.Title+" has no backup yet",
		advice.Run("site.yml").Say("; or ").Run("backup.yml")))
}

// checkSchedule reports stopped timers, failed backups and removed backups on the host that takes the backups. The age
// of the newest backup would reveal these faults only a day later, or never.
func (h Host) checkSchedule(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if len(h.Filled) == 0 {
		return status, nil
	}
	for _, check := range []query[[]runner.Finding]{h.stoppedTimers, h.failedBackups, h.removedBackups} {
		faults, err := check(ctx, o)
		status.AddFindings(faults...)
		if err != nil {
			return status, err
		}
	}
	return status, nil
}

func (h Host) stoppedTimers(ctx context.Context, o *runner.Observer) (faults []runner.Finding, err error) {
	for _, name := range h.Timers {
		unit, err := o.Unit(ctx, name)
		if err != nil {
			return nil, err
		}
		if unit.ActiveState != "active" {
			f := runner.Finding{Code: fault.BackupTimerStopped, Object: name, Layer: runner.LayerArchive}
			faults = append(faults, f.Cure(name+" is stopped", advice.Say("to start the timer, ").Run("site.yml")))
		}
	}
	return faults, nil
}

// failedBackups reports each backup that failed on this host, unless all repositories have received a backup since.
func (h Host) failedBackups(ctx context.Context, o *runner.Observer) (faults []runner.Finding, err error) {
	for _, u := range h.Units {
		unit, err := o.Unit(ctx, u.Name)
		if err != nil {
			return nil, err
		}
		if unit.ActiveState != "failed" {
			continue
		}
		info, err := repo.Read(ctx, o, repo.Of(o.View))
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(h.Filled, func(p Repository) bool {
			last, _ := info.Last(p.Number)
			return last.End().Before(unit.Started)
		}) {
			faults = append(faults, u.explainFailure(ctx, o, unit.Started))
		}
	}
	return faults, nil
}

// explainFailure quotes why the unit's backup failed.
func (u Unit) explainFailure(ctx context.Context, o *runner.Observer, began time.Time) runner.Finding {
	what := fmt.Sprintf("the %s backup started at %s failed", u.Kind, formatMinute(began))
	cure := advice.Say("to try again, ").Run("backup.yml").Say("; ").Add(journald.More(o.Host.Name, u.Name))
	cause := repo.Failure(strings.Join(journald.Read(ctx, o, u.Name, began), "\n"))
	if known, ok := errors.AsType[*advice.Problem](cause); ok && known.IsHint {
		cure = known.Advice().Say("; then, ").Add(cure)
	}
	return backupFault(o.View, fault.BackupFailed, u.Kind).Cure(what, cure).
		Explain("The unit %s.", journald.Quote(ctx, o, u.Name, began))
}

// removedBackups reports repositories that list their newest backup but no longer have its files. Unreadable
// repositories are reported elsewhere.
func (h Host) removedBackups(ctx context.Context, o *runner.Observer) (faults []runner.Finding, err error) {
	info, unread := repo.Read(ctx, o, repo.Of(o.View))
	if unread != nil {
		return nil, ctx.Err()
	}
	for _, p := range h.Filled {
		last, there := info.Last(p.Number)
		if !there {
			continue
		}
		label, err := repo.Removed(ctx, o, repo.Of(o.View), last)
		if err != nil {
			return faults, err
		}
		if label != "" {
			faults = append(faults, runner.Finding{Code: fault.BackupMissing, Object: p.Name, Layer: runner.LayerArchive}.Cure(
				fmt.Sprintf("the files of the backup %s are gone from %s", label, p),
				advice.Run("backup.yml", "-e", "type=full")).Explain("The newest backup cannot be restored."))
		}
	}
	return faults, nil
}

// skipLostHistory returns the first backup, from an index on, that no missing history file keeps from being restored.
func skipLostHistory(ctx context.Context, o *runner.Observer, info repo.Stanza, from int) repo.Backup {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	timelineOf := func(b repo.Backup) string { return b.Archive.Start[:min(8, len(b.Archive.Start))] }
	firsts := slices.CompactFunc(slices.Clone(info.Backups[from:]), func(a, b repo.Backup) bool {
		return timelineOf(a) == timelineOf(b)
	})
	for len(firsts) > 1 && runner.IsRefused(info.RefuseLostHistory(ctx, o, repo.Of(o.View).ForReport(), firsts[0], 0)) {
		firsts = firsts[1:]
	}
	return firsts[0]
}
