package pgbackrest

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/runner"
)

// upgradeActions returns the actions of major-upgrade.yml and of its rollback.
func (r *Role) upgradeActions() []runner.Action {
	member := func(v *runner.View) bool { return v.Host.In("postgres") && r.Wanted(v) }
	return []runner.Action{
		{Name: upgradestate.Repoint, Wanted: member, Do: r.switchDataPath},
		{Name: upgradestate.Stanza, Wanted: r.takesBackups, Do: r.upgradeStanza},
	}
}

// switchDataPath points pgBackRest at the data directory of the target major version. It must run before a server
// starts there; otherwise pgBackRest would archive WAL files of the same name from the old directory.
func (r *Role) switchDataPath(ctx context.Context, t *runner.Target) error {
	plan, err := upgradestate.Read(ctx, t.Get, t.View)
	if err != nil {
		return err
	}
	if plan == nil || !plan.Switches(t.Host.Name) {
		return nil
	}
	// A rollback is still possible: the leader commits the upgrade only after all members have switched.
	return plan.OrReturn(ctx, t, r.applyConfig(ctx, t))
}

// upgradeStanza switches the repositories to the major version that now runs on the leader. The other version's backups
// are kept.
func (r *Role) upgradeStanza(ctx context.Context, t *runner.Target) error {
	plan, err := upgradestate.Read(ctx, t.Get, t.View)
	if err != nil {
		return err
	}
	if plan == nil || !plan.Serves() || plan.Phase == upgradestate.Committed && slices.Contains(t.Failed, plan.Leader) {
		return nil
	}
	if takesBackups, err := r.takesBackupsNow(ctx, t); !takesBackups {
		return err
	}
	if err := r.applyConfig(ctx, t); err != nil {
		return err
	}
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		has, err := repo.Read(ctx, reader, repo.Of(t.View))
		if err != nil {
			return nil, err
		}
		for _, p := range r.backupTargets(t.View) {
			// Any other system identifier belongs to another cluster, which the archive action refuses.
			if has.Current(p.number) == plan.Left() {
				return newStanzaUpgrade(t, "stanza-upgrade", "the major version has changed"), nil
			}
		}
		return nil, nil
	}
	return t.Ensure(ctx, modules.Func{Name: "the stanza matches this major version", Find: find})
}
