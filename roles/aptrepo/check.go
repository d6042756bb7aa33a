package aptrepo

import (
	"context"

	"github.com/pgrun/pgrun/runner"
)

// Actions are limited to check.
func (r *Role) Actions() []runner.Action {
	return []runner.Action{{Name: "check", Unanimous: true, Do: r.check}}
}

// check refuses a source that cannot be set up, and a host on which a role would not install its
// packages, before any host is changed.
func (r *Role) check(ctx context.Context, t *runner.Target) error {
	if !t.Tagged { // tags may leave the role out
		if err := r.refuseSource(ctx, t); err != nil {
			return err
		}
	}
	// The check of postgres asks on its hosts. It follows that of etcd, whose advice must come
	// before Patroni's where both refuse a change.
	if t.Host.In("postgres") {
		return nil
	}
	_, err := t.Installations(ctx)
	return err
}

func (r *Role) refuseSource(ctx context.Context, t *runner.Target) error {
	switch r.Source {
	case PGDG, Mirror:
		return refuseConflict(ctx, t, r.repository(t.Facts.Codename))
	case Folder:
		return r.checkFolder(ctx, t)
	}
	return nil
}
