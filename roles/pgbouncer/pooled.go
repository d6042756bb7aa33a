package pgbouncer

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/status/logfaults"
	"github.com/pgrun/pgrun/runner"
)

// addPool reports the server connections that no client keeps beyond a transaction, and returns them.
func (r *Role) addPool(ctx context.Context, o *runner.Observer, status *runner.Status) logfaults.PooledServers {
	var pool observed.Pool
	open := logfaults.PooledServers{}
	all, _ := runningProcesses(ctx, o) // statusFacts reports these errors
	for _, p := range all {
		servers, _ := r.showTable(ctx, o, p, serversTable)
		for _, server := range servers {
			if r.PoolModeOf(server["user"], resolveAlias(o.View, server["database"])) == sessionMode {
				continue
			}
			start, err := time.Parse(time.DateTime+" MST", server["connect_time"])
			if pooling.IsOnBalancer(o.View) {
				pool.PIDs = append(pool.PIDs, number(server["remote_pid"]))
			} else if err == nil {
				pool.Starts = append(pool.Starts, start)
			}
			open[server["ptr"]] = start
		}
	}
	if len(pool.PIDs)+len(pool.Starts) > 0 {
		record.Add(status, pool)
	}
	return open
}
