package pgbouncer

import (
	"cmp"
	"context"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/runner"
)

// showPooledClients is the action queries.PooledClients.
func (r *Role) showPooledClients(ctx context.Context, o *runner.Observer) (answer map[string]int, _ error) {
	running, err := processesWith(ctx, o, process.Sockets)
	if err != nil {
		return answer, err
	}
	counts := map[string]int{}
	for _, p := range running {
		pools, err := r.showTable(ctx, o, p, poolsTable)
		if err != nil {
			return answer, err
		}
		databases, err := r.showTable(ctx, o, p, databasesTable)
		if err != nil {
			return answer, err
		}
		onServer := map[string]string{} // clients that log in by LDAP use an alias
		for _, db := range databases {
			onServer[db["name"]] = db["database"]
		}
		for _, pool := range pools {
			if name, n := pool["database"], countClients(pool); n > 0 && !isReservedName(name) {
				counts[queries.OfDatabase+cmp.Or(onServer[name], name)] += n
				counts[queries.OfRole+pool["user"]] += n
			}
		}
	}
	return counts, nil
}
