package objects

import (
	"context"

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
