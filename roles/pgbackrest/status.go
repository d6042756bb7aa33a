package pgbackrest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/pgbackrest/restore"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/runner"
)

// shows is a function that tells the status of a host.
type shows = func(context.Context, *runner.Observer) (runner.Status, error)

// askingOnce has all parts of the status share one answer of each repository, which may be slow or down.
func askingOnce(show shows) shows {
	return func(ctx context.Context, o *runner.Observer) (runner.Status, error) {
		once := *o
		once.Reader = repo.Once(o.Reader)
		return show(ctx, &once)
	}
}

// alone tells the status of a host that has no service, since no other host connects to it.
func (r *Role) alone(served func(context.Context, *runner.Observer) (runner.Status, error)) func(context.Context, *runner.Observer) (runner.Status, error) {
	return func(ctx context.Context, o *runner.Observer) (status runner.Status, err error) {
		if r.answers(o.View) {
			return served(ctx, o)
		}
		version, err := apt.InstalledVersion(ctx, o, "pgbackrest")
		if err != nil {
			return status, err
		}
		if version == "" {
			status.Faults = []string{"pgBackRest is not installed: run site.yml"}
			return status, nil
		}
		if status.Facts, err = r.facts(ctx, o); err != nil {
			return status, err
		}
		status.Add(runner.FactVersion, apt.Upstream(version))
		if status.Faults, err = r.neglected(ctx, o); err != nil {
			return status, err
		}
		return status, r.well(ctx, o)
	}
}

// leftToo adds what restores have left to the status.
func leftToo(show func(context.Context, *runner.Observer) (runner.Status, error)) func(context.Context, *runner.Observer) (runner.Status, error) {
	return func(ctx context.Context, o *runner.Observer) (runner.Status, error) {
		status, err := show(ctx, o)
		if !o.Host.In("postgres") {
			return status, err
		}
		left, unknown := restore.Leftovers(ctx, o)
		status.Faults = append(status.Faults, left...)
		return status, errors.Join(err, unknown)
	}
}

// facts tells what the repositories have.
func (r *Role) facts(ctx context.Context, o *runner.Observer) ([]runner.Fact, error) {
	if !r.fills(o.View) {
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
	if !o.Host.In(group) {
		return status.Facts, nil // only backup hosts try their backups
	}
	checked, err := r.lastTrial(ctx, o)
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

func minute(t time.Time) string { return t.UTC().Format("2006-01-02 15:04Z") }

// tried returns an error if the last trial of a backup has failed.
func tried(ctx context.Context, o *runner.Observer) error {
	trial := layoutOf(o.View).trial()
	last, err := o.Unit(ctx, trial+".service")
	if err == nil && last.ActiveState == "failed" {
		err = fmt.Errorf("the last trial of a backup has failed, so it may be of no use: see `journalctl -u %s` on %s", trial, o.Host.Name)
	}
	return err
}

// trialToo adds a failed trial to the status. It is in no gate: an upgrade may be what helps.
func (r *Role) trialToo(show func(context.Context, *runner.Observer) (runner.Status, error)) func(context.Context, *runner.Observer) (runner.Status, error) {
	return func(ctx context.Context, o *runner.Observer) (runner.Status, error) {
		status, err := show(ctx, o)
		if err != nil || !o.Host.In(group) || r.Schedule.Trial == "" {
			return status, err
		}
		return status, tried(ctx, o)
	}
}

// noBackup says why a repository has none.
func (r *Role) noBackup(ctx context.Context, o *runner.Observer, p repository, state repo.State) error {
	if state.Empty() {
		if err := p.refuseGone(ctx, o, r.place(p), o.Host.Name); err != nil {
			return err
		}
	}
	return fmt.Errorf("%s has no backup yet: run site.yml, or backup.yml", p)
}

// well passes while every repository has a backup that is as new as the schedule promises.
func (r *Role) well(ctx context.Context, o *runner.Observer) error {
	if !r.fills(o.View) {
		return nil
	}
	has, err := repo.Read(ctx, o, repo.Of(o.View))
	if err != nil {
		return err
	}
	late, err := pgmonitor.BackupAge(ctx, o, r.Schedule.backups())
	if err != nil {
		return err
	}
	for _, p := range r.filled(o.View) {
		if err := has.Of(p.number).Err(); err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
		last, there := has.Last(p.number)
		switch {
		case !there:
			return r.noBackup(ctx, o, p, has.Of(p.number))
		case late > 0 && time.Since(last.End()) > late && !has.Status.Lock.Backup.Held:
			return fmt.Errorf("the newest backup in %s is of %s: see `journalctl -u 'pgrun-backup%s@*'` on %s", p, minute(last.End()), o.Suffix(), o.Host.Name)
		case last.Error:
			return fmt.Errorf("the newest backup in %s has pages with wrong checksums: the data may be damaged on the server; see PostgreSQL's log", p)
		}
	}
	return nil
}
