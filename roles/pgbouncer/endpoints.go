package pgbouncer

import (
	"context"
	"fmt"

	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/endpoints"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// ensureEndpoints arranges for PgBouncer's port to be closed while there is no server to route to. It applies only to
// the clusters of a primary/standby pair.
func (r *Role) ensureEndpoints(ctx context.Context, t *runner.Target) error {
	isBalancer := t.Host.In("balancers") // there, the haproxy role closes the port
	if !hasPortToClose(t.View) {
		if isBalancer {
			return nil
		}
		return endpoints.Remove(ctx, t)
	}
	if err := endpoints.DescribePooler(ctx, t, r.describePooler(t.View)); err != nil {
		return err
	}
	if isBalancer {
		return nil
	}
	return endpoints.Install(ctx, t, hostcmd.Endpoints{
		Writes: hostcmd.Route{Ports: []int{r.Port}}, Pooler: endpoints.PoolerPath,
		Server: fmt.Sprint("/var/run/postgresql/.s.PGSQL.", runner.Section[*postgres.Role](t.View).Port),
	})
}

func (r *Role) describePooler(v *runner.View) hostcmd.Pooler {
	pooler := hostcmd.Pooler{Hold: resumeTimer + ".timer"}
	for _, p := range r.wantedProcesses() {
		argv := r.consoleCommand(v, p, "").Argv
		pooler.Consoles = append(pooler.Consoles, argv[:len(argv)-1])
	}
	return pooler
}

// hasPortToClose reports whether the cluster has a partner, and the pooler is not behind a balancer.
func hasPortToClose(v *runner.View) bool {
	return cluster.Replicates(v) && (pooling.IsOnBalancer(v) || v.Size("balancers") == 0)
}
