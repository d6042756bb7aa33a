package pgbackrest

import (
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/upgrading"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// upgrades are the actions of major-upgrade.yml and of its undo.
func (r *Role) upgrades() []runner.Action {
	member := func(v *runner.View) bool { return v.Host.In("postgres") && r.Wanted(v) }
	return []runner.Action{
		{Name: upgrading.Repoint, Wanted: member, Do: r.repoint},
		{Name: upgrading.Stanza, Wanted: r.fills, Do: r.upgradeStanza},
	}
}

// repoint has pgBackRest use the data of the wanted version, before a server starts with it. With the former path it
// would archive that folder's file of the same name. The leader commits only after all members have done this.
func (r *Role) repoint(ctx context.Context, t *runner.Target) error {
	plan, err := upgrading.Read(ctx, t.Get, t.View)
	if err != nil {
		return err
	}
	if plan == nil || !plan.Switches(t.Host.Name) {
		return nil
	}
	return plan.OrReturn(ctx, t, r.configure(ctx, t))
}

// upgradeStanza has the repositories archive the data that leads now. They keep the backups of the other version.
func (r *Role) upgradeStanza(ctx context.Context, t *runner.Target) error {
	plan, err := upgrading.Read(ctx, t.Get, t.View)
	if err != nil {
		return err
	}
	if plan == nil || !plan.Serves() || plan.Phase == upgrading.Committed && slices.Contains(t.Failed, plan.Leader) {
		return nil
	}
	if fills, err := r.fillsNow(ctx, t); !fills {
		return err
	}
	if err := r.configure(ctx, t); err != nil {
		return err
	}
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		has, err := repo.Read(ctx, reader, repo.Of(t.View))
		if err != nil {
			return nil, err
		}
		for _, p := range r.filled(t.View) {
			// Any other identifier is that of another cluster, which the action archive refuses.
			if has.Current(p.number) == plan.Left() {
				apply := func(ctx context.Context, h modules.Host) error {
					return whenReady(ctx, h, t, 2*time.Minute, "stanza-upgrade")
				}
				return &modules.Change{Summary: "stanza-upgrade", Deadline: t.Patience + 2*time.Minute, Apply: apply}, nil
			}
		}
		return nil, nil
	}
	return t.Ensure(ctx, modules.Func{Name: "the stanza is of this major version", Find: find})
}
