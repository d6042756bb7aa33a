package objects

import (
	"context"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/runner"
)

// EnsureOwn creates the database roles and SQL objects that Patroni and pgrun need. It skips the inventory's objects.
func EnsureOwn(ctx context.Context, t *runner.Target, s Server, own []Role) error {
	roles, objects := Claimed(t.View)
	for _, role := range roles {
		if !hasRole(own, role.Name) {
			own = append(own, role)
		}
	}
	nothing := &Wanted{}
	v := nothing.newCatalogCache(s, own)
	steps := nothing.allSteps(t, v, own)
	for _, object := range objects {
		steps = append(steps, claimedObjectStep(v, object))
	}
	return t.Ensure(ctx, steps...)
}

// Own returns Patroni's superuser, replication and rewind roles, with the attributes that Patroni gives them at
// bootstrap. pgrun needs these definitions because a cluster that Patroni took over may lack the roles.
func Own(superuser, replication, rewind config.Secret) []Role {
	return []Role{
		{Name: pgusers.Superuser, Password: superuser, Superuser: true,
			CreateDB: true, CreateRole: true, Replication: true, BypassRLS: true},
		{Name: pgusers.Replicator, Password: replication, Replication: true, ValidUntil: "infinity"},
		{Name: pgusers.RewindUser, Password: rewind, ValidUntil: "infinity"},
	}
}
