package patroni

import (
	"context"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/runner"
)

// readPassword selects a role's password verifier, or "" if it has none.
const readPassword = `SELECT pg_catalog.to_json(coalesce((SELECT rolpassword FROM pg_catalog.pg_authid
  WHERE rolname OPERATOR(pg_catalog.=) :'role'), ''));
`

// refusePoolerPassword refuses to change the pooler role's password while the run leaves out a pooler, which would keep
// the old password and would reject new clients. If the poolers are locked out already, as after the restore of an
// older backup, the change is a repair.
func refusePoolerPassword(ctx context.Context, t *runner.Target) error {
	return refusePasswordIf(ctx, t, func(lookups []pooling.Lookup) bool {
		return slices.Contains(lookups, pooling.LookupWorks) || !slices.Contains(lookups, pooling.LookupRejected)
	})
}

// refuseLockingPoolersOut is [refusePoolerPassword] for a pooler that has failed since the checks. It refuses only if a
// pooler is seen to work, because a clone gets its passwords before any can.
func refuseLockingPoolersOut(ctx context.Context, t *runner.Target) error {
	return refusePasswordIf(ctx, t, func(lookups []pooling.Lookup) bool {
		return slices.Contains(lookups, pooling.LookupWorks)
	})
}

func refusePasswordIf(ctx context.Context, t *runner.Target, isHarmful func([]pooling.Lookup) bool) error {
	left := pooling.LeftOut(t.Observer)
	if len(left) == 0 {
		return nil
	}
	changes, err := willChangePoolerPassword(ctx, t)
	if err != nil || !changes {
		return err
	}
	lookups, err := tryPoolers(ctx, t)
	if err != nil || !isHarmful(lookups) {
		return err
	}
	return runner.Refusing("pgbouncer.password differs from the cluster's current one, but %s", t.ExplainLeftOut(left...)).
		Because("PgBouncer would reject new clients there").
		Next("run site.yml without --limit, when all hosts can be reached").
		Next("or set the former password until then")
}

func willChangePoolerPassword(ctx context.Context, t *runner.Target) (bool, error) {
	c, err := rest.Of(t.Host).Cluster(ctx, t)
	if err != nil || c.Leader() != t.Host.Name {
		return false, nil // only the leader changes it
	}
	var stored string
	if err := member.Server(t.View).Query(ctx, t, "postgres", readPassword, map[string]string{"role": pgbouncer.Name},
		&stored); err != nil {
		return false, err
	}
	return stored != "" && !objects.Verifies(stored, runner.Section[*pgbouncer.Role](t.View).Password.Reveal()), nil
}

// tryPoolers returns how the poolers fare with the role's current password. Check mode tries none.
//
// Bounded: it logs in once to each pooler.
func tryPoolers(ctx context.Context, t *runner.Target) ([]pooling.Lookup, error) {
	var lookups []pooling.Lookup
	try := modules.Change{Summary: "pgbouncer.password differs", Waits: true,
		Label: modules.VerbWait.Of("for a test login at each pooler").Because("pgbouncer.password differs")}
	try.Apply = func(ctx context.Context, h modules.Host) error {
		for p := range t.Each("poolers") {
			for _, endpoint := range p.Doors(runner.DoorWrites) {
				if endpoint.Rank == 1 && !endpoint.Shared { // HAProxy's has rank 0
					where := fmt.Sprintf("host=%s port=%d", endpoint.Address, endpoint.Port)
					lookups = append(lookups, pooling.TryLookup(ctx, h, member.Server(t.View).Bin+"/psql", where))
				}
			}
		}
		return ctx.Err()
	}
	err := t.Ensure(ctx, modules.Always("the poolers are tried", try))
	return lookups, err
}
