package status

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

	"github.com/pgrun/pgrun/internal/details"
	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/internal/hostcmd/reindex"
	"github.com/pgrun/pgrun/internal/walindex"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/runner"
)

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
		status.Add(details.FactLastBackup, formatMinute(last.End())+", "+last.Type)
		// A refreshed clone and a major upgrade leave backups of the former data.
		oldest := slices.IndexFunc(info.Backups, func(b repo.Backup) bool { return info.SameCluster(b, last) })
		status.Add("restorable since", formatMinute(skipLostHistory(ctx, o, info, max(oldest, 0)).End()))
		status.Add("size", repo.Size(last.Info.Size))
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
	status.Add("last trial", when)
	if len(checked.Shrunk) > 0 { // not a fault: queue tables are emptied all the time
		status.Add("shrunk", checked.Shrunk[0])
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
	var f runner.Finding // without a layer, an unfinished test hides no failed backup
	if last.ActiveState != "failed" {
		// The host went down during the test. A test that has only just begun has a newer directory.
		dir, _ := modules.Lookup(ctx, o, h.TestDir)
		if dir != nil && !last.Running() && time.Since(dir.ModTime) > time.Minute {
			status.AddFindings(f.Advise("an interrupted restore test has left its data in "+h.TestDir,
				"run `pgrun backup-verify.yml`, which deletes it"))
		}
		return status, nil
	}
	if why := ExplainUnfinished(ctx, o, h.Report); why != "" {
		status.AddFindings(f.Advise(why, "run `pgrun backup-verify.yml`"))
		return status, nil
	}
	f.Layer = runner.LayerArchive
	if rejected := ExplainRejected(ctx, o, h.Report, last); rejected != nil {
		status.AddFindings(f.With(rejected.Error()))
		return status, nil
	}
	f.Hinders = runner.Restore
	status.AddFindings(f.Advise(
		"the last restore test failed, so the backup may be unusable; "+journal.Quote(ctx, o, h.Trial, last.Started),
		"run `pgrun backup.yml -e type=full`, then run `pgrun backup-verify.yml`; "+journal.More(o.Host.Name, h.Trial)))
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
		return fmt.Errorf("the last restore test failed, because pg_amcheck rejects indexes: %s; then run backup-verify.yml",
			reindex.Advise(indexes))
	}
	return nil
}

// Well is the health check. It passes if every repository has a backup as recent as the schedule requires.
func (h Host) Well(ctx context.Context, o *runner.Observer) error {
	if len(h.Filled) == 0 || rest.Standby(ctx, o, o.View) {
		return nil
	}
	// in `pgrun status`, other checks query the repositories meanwhile
	late, unknown := pgmonitor.BackupAge(ctx, o, h.Calendars)
	info, err := repo.Read(ctx, o, repo.Of(o.View))
	if err := cmp.Or(err, unknown); err != nil {
		return err
	}
	for _, p := range h.Filled {
		if err := info.Of(p.Number).Err(); err != nil {
			return unusableRepository().Wrap(fmt.Errorf("%s: %w", p, err))
		}
		last, there := info.Last(p.Number)
		switch {
		case !there:
			return p.noBackupError(ctx, o, info.Of(p.Number))
		case late > 0 && time.Since(last.End()) > late && !info.Status.Lock.Backup.Held:
			return backupFault(o.View).Wrap(fmt.Errorf("the newest backup in %s is from %s, and %s: run `pgrun backup.yml`",
				p, formatMinute(last.End()), describeAttempts(ctx, o, last.End())))
		case last.Error:
			what, advice := DescribeDamage(ctx, o, info, last)
			return runner.Finding{Layer: runner.LayerArchive, Hinders: runner.Restore}.Wrap(
				fmt.Errorf("the newest backup in %s %s: %s", p, what, advice))
		}
	}
	return nil
}

// describeAttempts returns what this host's backups have complained about since a time.
func describeAttempts(ctx context.Context, o *runner.Observer, since time.Time) string {
	if messages := journal.Errors(journal.Read(ctx, o, backupUnits(o.View), since)); len(messages) > 0 {
		return "pgBackRest has logged since: " + strings.Join(messages, "; ")
	}
	return "no later one has logged an error"
}

// noBackupError explains why a repository has no backup.
func (p Repository) noBackupError(ctx context.Context, o *runner.Observer, state repo.State) error {
	if state.Empty() {
		if err := p.RefuseGone(ctx, o); err != nil {
			return unusableRepository().Wrap(err)
		}
	}
	return backupFault(o.View).Wrap(fmt.Errorf("%s has no backup yet: run site.yml, or backup.yml", p))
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
			faults = append(faults,
				runner.Finding{Layer: runner.LayerArchive}.Advise(name+" is stopped", "run site.yml, which starts it"))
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
	what := fmt.Sprintf("the %s backup started at %s failed; %s", u.Kind, formatMinute(began),
		journal.Quote(ctx, o, u.Name, began))
	advice := "run `pgrun backup.yml` to try again; " + journal.More(o.Host.Name, u.Name)
	cause := repo.Failure(strings.Join(journal.Read(ctx, o, u.Name, began), "\n"))
	if known, ok := errors.AsType[*modules.HintError](cause); ok {
		advice = known.Hint + ". Then " + advice
	}
	return backupFault(o.View).Advise(what, advice)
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
			faults = append(faults, runner.Finding{Layer: runner.LayerArchive}.Advise(
				fmt.Sprintf("the files of the backup %s are gone from %s, so the newest backup cannot be restored", label, p),
				"run `pgrun backup.yml -e type=full`"))
		}
	}
	return faults, nil
}

// skipLostHistory returns the first backup, from an index on, that no missing history file keeps from being restored.
func skipLostHistory(ctx context.Context, o *runner.Observer, info repo.Stanza, from int) repo.Backup {
	ctx, cancel := context.WithTimeout(walindex.TrustScan(ctx), reachTimeout)
	defer cancel()
	timelineOf := func(b repo.Backup) string { return b.Archive.Start[:min(8, len(b.Archive.Start))] }
	firsts := slices.CompactFunc(slices.Clone(info.Backups[from:]), func(a, b repo.Backup) bool {
		return timelineOf(a) == timelineOf(b)
	})
	for len(firsts) > 1 && runner.IsRefused(info.RefuseLostHistory(ctx, o, repo.Of(o.View), firsts[0], 0)) {
		firsts = firsts[1:]
	}
	return firsts[0]
}
