package pgbouncer

import (
	"context"
	"slices"
	"sync"

	"github.com/pgrun/pgrun/roles/internal/status/stall"
	"github.com/pgrun/pgrun/runner"
)

// findStalls reports the processes that accept no connections. The rest of the status reuses the console's response.
func (r *Role) findStalls(ctx context.Context, o *runner.Observer) []runner.Finding {
	all, _ := runningProcesses(ctx, o) // statusFacts reports this error
	each := make([][]runner.Finding, len(all))
	var group sync.WaitGroup
	for i, p := range all {
		proxy := stall.Proxy{Title: "PgBouncer", Unit: p.Unit(), User: Name, Serves: poolerAbilities(o.View)}
		proxy.Probe = func(ctx context.Context) error {
			_, err := r.showTable(ctx, o, p, poolsTable)
			return err
		}
		group.Go(func() { each[i] = proxy.Find(ctx, o) })
	}
	group.Wait()
	findings := slices.Concat(each...)
	if len(findings) < len(all) { // the other processes serve their share of the clients
		for i := range findings {
			findings[i].Stops, findings[i].Hinders = 0, poolerAbilities(o.View)
			findings[i].Harm = "some clients of PgBouncer get no response"
		}
	}
	return findings
}
