package pgbackrest

import (
	"context"

	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/regions"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// Actions are those of a service that no client waits for, so that all hosts restart and
// upgrade it at once: two versions of pgBackRest do not speak with each other. archive and
// backup take backups; try restores the newest one for a trial.
func (r *Role) Actions() []runner.Action {
	actions := service.AtOnce(service.Actions(r.service))
	for i := range actions {
		wanted := r.Wanted
		switch actions[i].Name {
		case "restart", "upgrade":
			wanted = func(v *runner.View) bool { return r.Wanted(v) && r.answers(v) }
		case "ready":
			actions[i].Do = r.idle(actions[i].Do)
		case "status":
			actions[i].Show, actions[i].SameVersion = r.status, true
		}
		actions[i].Wanted = wanted
	}
	return append(append(actions, service.Reload(r.service),
		runner.Action{Name: "check", Wanted: func(v *runner.View) bool { return r.fills(v) || len(r.common(v)) > 0 }, Unanimous: true, Do: r.check},
		runner.Action{Name: "archivable", Wanted: r.fillsOneOfSeveral, Unanimous: true, Do: r.archivable},
		runner.Action{Name: "archive", Wanted: r.Wanted, Alike: installed, Do: withLocales(r.archive)},
		runner.Action{Name: "backup", Wanted: r.fills, Do: r.backup(true), Takes: []runner.Variable{
			{Name: "type", What: "full, diff or incr; by default incr, which is what has changed since the last backup", Valid: validKind},
		}},
		runner.Action{Name: regions.Archive, Wanted: r.Wanted, Do: r.afterFailover},
		runner.Action{Name: "begin-backup", Wanted: r.fills, Do: r.backup(false)},
		runner.Action{Name: "try", Wanted: isBackupHost, Do: withLocales(onlyPrimary(r.try))},
	), append(r.restores(), r.upgrades()...)...)
}

// idle refuses an upgrade that would end a backup, or the archive of a guest.
func (r *Role) idle(ready func(context.Context, *runner.Target) error) func(context.Context, *runner.Target) error {
	return func(ctx context.Context, t *runner.Target) error {
		if err := refuseUnknownGuests(ctx, t); err != nil {
			return err
		}
		if err := ready(ctx, t); err != nil || !r.fills(t.View) {
			return err
		}
		has, err := repo.Read(ctx, t, repo.Of(t.View))
		if err == nil && has.Status.Lock.Backup.Held {
			err = runner.Refusing("a backup of %s is being taken, and the upgrade would end it", t.Cluster).
				Next("run again when `pgrun status` shows it")
		}
		return err
	}
}

// installed is compared: pgBackRest speaks only with its own version on other hosts.
func installed(ctx context.Context, o *runner.Observer) (map[string]string, error) {
	version, err := apt.InstalledVersion(ctx, o, "pgbackrest")
	if err != nil || version == "" {
		return nil, err
	}
	return map[string]string{"pgBackRest": apt.Upstream(version)}, nil
}
