package objects

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

// RefusePooledDrops refuses to drop a database or role that has clients at a pooler. The server cannot see those that
// are idle. It must run among the checks: a pooler may disconnect them once the database has left its configuration.
func (w *Wanted) RefusePooledDrops(ctx context.Context, t *runner.Target, leader Server) error {
	hasDrops := slices.ContainsFunc(w.Databases, Database.isAbsent) || slices.ContainsFunc(w.Roles, Role.isAbsent)
	if !hasDrops || t.Size("poolers") == 0 {
		return nil
	}
	live, err := w.newCatalogCache(leader, nil).readCluster(ctx, t)
	if err != nil {
		return err
	}
	drops := w.listDrops(live)
	if len(drops) == 0 {
		return nil
	}
	poolers, err := queries.PooledClients.Ask(ctx, t.Controller)
	if err != nil { // with --local
		t.Warn("not checked: whether the %s has idle clients at PgBouncer (%v)", drops[0], err)
		return ctx.Err()
	}
	return refusePooledClients(drops, poolers)
}

// listDrops returns the objects that are still to be dropped, named like the keys of queries.PooledClients.
func (w *Wanted) listDrops(live *liveCluster) (drops []string) {
	for _, db := range w.Databases {
		if db.isAbsent() && live.Databases[db.Name] != nil {
			drops = append(drops, queries.OfDatabase+db.Name)
		}
	}
	for _, role := range w.Roles {
		if role.isAbsent() && live.Roles[role.Name] != nil {
			drops = append(drops, queries.OfRole+role.Name)
		}
	}
	return drops
}

func refusePooledClients(drops []string, poolers []consult.Answer[map[string]int]) error {
	for _, object := range drops {
		for _, pooler := range poolers {
			if count := pooler.Value[object]; count > 0 {
				return runner.Refusing("the %s is in use and cannot be dropped", object).
					Because("clients are connected to PgBouncer on %s (%d in all), although they may be idle", pooler.Host, count).
					Next("stop its clients first")
			}
			if why := pooler.Unknown; why != "" {
				return runner.Refusing("the %s may be in use and cannot be dropped", object).
					Because("PgBouncer on %s did not report its clients: %s", pooler.Host, why).
					Next("take the entry with `state: absent` out of the inventory until that pooler works again")
			}
		}
	}
	return nil
}

// warnOfPooledClients explains what a new password does to the connections that a pooler has accepted with the old one.
func (d Role) warnOfPooledClients(t *runner.Target, live *liveRole) {
	couldLogIn := live != nil && live.Login && live.Password != ""
	if !couldLogIn || t.Size("poolers") == 0 || whyNameTaken(t.View, d.Name) != "" {
		return
	}
	t.Warn("the role %s gets a new password: its open connections through PgBouncer fail with \"password authentication "+
		"failed\" when the pooler renews its server connections, by default within 5 minutes. Reconnect the clients "+
		"with the new password. For a way without errors, see docs/databases.md#change-a-password-without-errors", d.Name)
}
