package pgbackrest

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/state/clonestate"
	"github.com/pgrun/pgrun/roles/internal/status/backupstatus"
	"github.com/pgrun/pgrun/runner"
)

// adoptClone makes the clone's own repositories accept its new system identifier. Earlier backups stay until they
// expire. The first step of clone.yml has checked that they are this cluster's.
func (r *Role) adoptClone(ctx context.Context, t *runner.Target) error {
	if err := clonestate.RefuseTags(t.Observer); err != nil {
		return err
	}
	if takesBackups, err := r.takesBackupsNow(ctx, t); !takesBackups {
		return err
	}
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		has, err := repo.Read(ctx, reader, repo.Of(t.View))
		if err != nil {
			return nil, err
		}
		members := backupstatus.Members(ctx, reader, t.View)
		leader, _ := backupstatus.Leader(members)
		if !slices.ContainsFunc(r.backupTargets(t.View), func(p repository) bool {
			return !has.Of(p.number).Empty() && has.Current(p.number) != members.Nodes[leader].System
		}) {
			return nil, nil
		}
		return newStanzaUpgrade(t, "stanza-upgrade", "the clone has a new system identifier"), nil
	}
	return t.Ensure(ctx, modules.Func{Name: "the stanza matches the clone", Find: find})
}
