package pgbackrest

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// coverTablespaces takes a backup if the newest lacks a tablespace of the inventory. A trial of that one would
// replay CREATE TABLESPACE, which names a folder that a backup host does not have.
func (r *Role) coverTablespaces(ctx context.Context, t *runner.Target) error {
	members := t.Group("postgres")
	if len(members) == 0 || len(told(members[0]).Tablespaces) == 0 || len(t.Unreached(members)) > 0 {
		return nil
	}
	var lacks bool
	known, err := t.Known(ctx, "tablespaces in the newest backup", func(ctx context.Context) error {
		has, err := repo.Read(ctx, t, repo.Of(t.View))
		last, there := has.Last(0)
		if err != nil || !there || has.Status.Lock.Backup.Held {
			return err
		}
		spaces, err := repo.Tablespaces(ctx, t, repo.Of(t.View), last)
		lacks = slices.ContainsFunc(told(members[0]).Tablespaces, func(location string) bool {
			return !slices.ContainsFunc(spaces, func(s repo.Tablespace) bool { return s.Location == location })
		})
		return err
	})
	if err != nil || !known || !lacks {
		return err
	}
	return r.take(ctx, t, "incr", false)
}
