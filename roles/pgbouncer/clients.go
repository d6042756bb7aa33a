package pgbouncer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/pgrun/pgrun/internal/consult"
	"github.com/pgrun/pgrun/runner"
)

// showPooledClients is the action consult.PooledClients.
func (r *Role) showPooledClients(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	running, err := processesWith(ctx, o, process.Sockets)
	if err != nil {
		return status, err
	}
	counts := map[string]int{}
	for _, p := range running {
		pools, err := r.showTable(ctx, o, p, poolsTable)
		if err != nil {
			return status, err
		}
		databases, err := r.showTable(ctx, o, p, databasesTable)
		if err != nil {
			return status, err
		}
		onServer := map[string]string{} // clients that log in by LDAP use an alias
		for _, db := range databases {
			onServer[db["name"]] = db["database"]
		}
		for _, pool := range pools {
			if name, n := pool["database"], countClients(pool); n > 0 && !isReservedName(name) {
				counts[consult.OfDatabase+cmp.Or(onServer[name], name)] += n
				counts[consult.OfRole+pool["user"]] += n
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		status.Add(name, strconv.Itoa(counts[name]))
	}
	return status, nil
}
