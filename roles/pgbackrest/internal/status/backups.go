package status

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/runner"
)

// facts tells what the repositories have.
func (h Host) facts(ctx context.Context, o *runner.Observer) ([]runner.Fact, error) {
	if len(h.Filled) == 0 {
		return nil, nil
	}
	has, err := repo.Read(ctx, o, repo.Of(o.View))
	if err != nil {
		return nil, err
	}
	var status runner.Status
	if last, there := has.Last(0); there {
		status.Add("last backup", minute(last.End())+", "+last.Type)
		status.Add("restorable since", minute(has.Backups[0].End()))
		status.Add("size", repo.Size(last.Info.Size))
	}
	if !o.Host.In(runner.Backups) {
		return status.Facts, nil // only backup hosts try their backups
	}
	checked, err := LastTrial(ctx, o, h.Report)
	if err != nil {
		return status.Facts, fmt.Errorf("the last trial of a backup: %w", err)
	}
	when := "none"
	if checked.Ended > 0 {
		when = minute(time.Unix(checked.Ended, 0))
	}
	status.Add("last trial", when)
	if len(checked.Shrunk) > 0 { // no fault: a queue is emptied all the time
		status.Add("shrunk", checked.Shrunk[0])
	}
	return status.Facts, nil
}

// LastTrial reads the report of the last trial, which is empty if there was none.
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

// failedTrial is in no gate: an upgrade may be what helps.
func (h Host) failedTrial(ctx context.Context, o *runner.Observer) (none runner.Status, _ error) {
	if h.Trial == "" {
		return none, nil
	}
	last, err := o.Unit(ctx, h.Trial+".service")
	if err != nil {
		return none, err
	}
	if last.ActiveState != "failed" {
		return none, nil
	}
	return none, fmt.Errorf("the last trial of a backup has failed, so it may be of no use: see `journalctl -u %s` on %s",
		h.Trial, o.Host.Name)
}

// Well passes while every repository has a backup that is as new as the schedule promises.
func (h Host) Well(ctx context.Context, o *runner.Observer) error {
	if len(h.Filled) == 0 || rest.Standby(ctx, o, o.View) {
		return nil
	}
	late, unknown := pgmonitor.BackupAge(ctx, o, h.Calendars) // in a status, the repositories are asked meanwhile
	has, err := repo.Read(ctx, o, repo.Of(o.View))
	if err := cmp.Or(err, unknown); err != nil {
		return err
	}
	for _, p := range h.Filled {
		if err := has.Of(p.Number).Err(); err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
		last, there := has.Last(p.Number)
		switch {
		case !there:
			return p.noBackup(ctx, o, has.Of(p.Number))
		case late > 0 && time.Since(last.End()) > late && !has.Status.Lock.Backup.Held:
			return fmt.Errorf("the newest backup in %s is of %s: see `journalctl -u 'pgrun-backup%s@*'` on %s",
				p, minute(last.End()), o.Suffix(), o.Host.Name)
		case last.Error:
			return fmt.Errorf("the newest backup in %s has pages with wrong checksums: "+
				"the data may be damaged on the server; see PostgreSQL's log", p)
		}
	}
	return nil
}

// noBackup says why a repository has none.
func (p Repository) noBackup(ctx context.Context, o *runner.Observer, state repo.State) error {
	if state.Empty() {
		if err := p.RefuseGone(ctx, o); err != nil {
			return err
		}
	}
	return fmt.Errorf("%s has no backup yet: run site.yml, or backup.yml", p)
}

// neglected returns the faults of the host that takes the backups, which the age of the newest
// backup would show only a day later, or never.
func (h Host) neglected(ctx context.Context, o *runner.Observer) (faults []string, err error) {
	if len(h.Filled) == 0 {
		return nil, nil
	}
	for _, look := range []question[[]string]{h.stoppedTimers, h.failed, h.removed} {
		more, err := look(ctx, o)
		if faults = append(faults, more...); err != nil {
			return faults, err
		}
	}
	return faults, nil
}

func (h Host) stoppedTimers(ctx context.Context, o *runner.Observer) (faults []string, err error) {
	for _, name := range h.Timers {
		unit, err := o.Unit(ctx, name)
		if err != nil {
			return nil, err
		}
		if unit.ActiveState != "active" {
			faults = append(faults, name+" is stopped: run site.yml, which starts it")
		}
	}
	return faults, nil
}

// failed names the backups that have failed here, unless all repositories have a later one.
func (h Host) failed(ctx context.Context, o *runner.Observer) (faults []string, err error) {
	for _, u := range h.Units {
		unit, err := o.Unit(ctx, u.Name)
		if err != nil {
			return nil, err
		}
		if unit.ActiveState != "failed" {
			continue
		}
		has, err := repo.Read(ctx, o, repo.Of(o.View))
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(h.Filled, func(p Repository) bool {
			last, _ := has.Last(p.Number)
			return last.End().Before(unit.Started)
		}) {
			faults = append(faults, fmt.Sprintf("the %s backup of %s has failed: see `journalctl -u %s` on %s, "+
				"and run backup.yml", u.Kind, minute(unit.Started), u.Name, o.Host.Name))
		}
	}
	return faults, nil
}

// removed names the repositories whose newest backup is only in their list. The status tells
// elsewhere of a repository that cannot be read.
func (h Host) removed(ctx context.Context, o *runner.Observer) (faults []string, err error) {
	has, unread := repo.Read(ctx, o, repo.Of(o.View))
	if unread != nil {
		return nil, ctx.Err()
	}
	for _, p := range h.Filled {
		last, there := has.Last(p.Number)
		if !there {
			continue
		}
		label, err := repo.Removed(ctx, o, repo.Of(o.View), last)
		if err != nil {
			return faults, err
		}
		if label != "" {
			faults = append(faults, fmt.Sprintf("the files of the backup %s are gone from %s, so the newest backup "+
				"cannot be restored: run `pgrun backup.yml -e type=full`", label, p))
		}
	}
	return faults, nil
}
