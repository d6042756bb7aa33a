package pgbackrest

import (
	"context"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// neglected returns the faults of the host that takes the backups, which the age of the newest
// backup would show only a day later, or never.
func (r *Role) neglected(ctx context.Context, o *runner.Observer) (faults []string, err error) {
	if !r.fills(o.View) {
		return nil, nil
	}
	for _, look := range []func(context.Context, *runner.Observer) ([]string, error){r.stoppedTimers, r.failed, r.removed} {
		more, err := look(ctx, o)
		if faults = append(faults, more...); err != nil {
			return faults, err
		}
	}
	return faults, nil
}

func (r *Role) stoppedTimers(ctx context.Context, o *runner.Observer) (faults []string, err error) {
	for _, t := range r.timers(o.View) {
		if t.calendar == "" {
			continue
		}
		unit, err := o.Unit(ctx, t.name)
		if err != nil {
			return nil, err
		}
		if unit.ActiveState != "active" {
			faults = append(faults, t.name+" is stopped: run site.yml, which starts it")
		}
	}
	return faults, nil
}

// removed names the repositories whose newest backup is only in their list. The status tells
// elsewhere of a repository that cannot be read.
func (r *Role) removed(ctx context.Context, o *runner.Observer) (faults []string, err error) {
	has, unread := repo.Read(ctx, o, repo.Of(o.View))
	if unread != nil {
		return nil, ctx.Err()
	}
	for _, p := range r.filled(o.View) {
		last, there := has.Last(p.number)
		if !there {
			continue
		}
		label, err := repo.Removed(ctx, o, repo.Of(o.View), last)
		if err != nil {
			return faults, err
		}
		if label != "" {
			faults = append(faults, fmt.Sprintf("the files of the backup %s are gone from %s, so the newest backup cannot be restored: run `pgrun backup.yml -e type=full`", label, p))
		}
	}
	return faults, nil
}

// failed names the backups that have failed here, unless all repositories have a later one.
func (r *Role) failed(ctx context.Context, o *runner.Observer) (faults []string, err error) {
	for _, kind := range kinds() {
		name := layoutOf(o.View).backupUnit(kind)
		unit, err := o.Unit(ctx, name)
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
		if slices.ContainsFunc(r.filled(o.View), func(p repository) bool {
			last, _ := has.Last(p.number)
			return last.End().Before(unit.Started)
		}) {
			faults = append(faults, fmt.Sprintf("the %s backup of %s has failed: see `journalctl -u %s` on %s, and run backup.yml", kind, minute(unit.Started), name, o.Host.Name))
		}
	}
	return faults, nil
}
