package pgbouncer

import (
	"context"
	"strconv"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/runner"
)

// CostRules declares to the engine what a change of each key costs.
func (r *Role) CostRules() []cost.Rule {
	return []cost.Rule{
		{Keys: "pgbouncer.port", Kind: runner.CostClients, Measure: r.measureClosedPort},
		cost.Restart("pgbouncer.port pgbouncer.processes pgbouncer.parameters.listen_backlog "+
			"pgbouncer.parameters.pkt_buf pgbouncer.parameters.track_extra_parameters", "PgBouncer", unit),
		cost.Clients("pgbouncer.pool_mode pgbouncer.databases[*].pool_mode", cost.Leaves("session"),
			"in transaction mode, SET, LISTEN and session-level advisory locks stop working"),
		cost.Clients("pgbouncer.pool_mode pgbouncer.databases[*].pool_mode", cost.Becomes("session"),
			"makes clients beyond the pool's size wait until others disconnect"),
		cost.Clients("pgbouncer.max_clients", cost.IsLowered, "refuses clients beyond the new limit"),
		cost.Clients("pgbouncer.pool_size", cost.IsLowered, "makes clients beyond the new size wait"),
		cost.Clients("pgbouncer.wait_for_failover", cost.IsDisabled, "gives clients errors during a failover"),
	}
}

var listenPortLine = regexp.MustCompile(`(?m)^listen_port = (\d+)$`)

func (r *Role) measureClosedPort(ctx context.Context, e *cost.Estimate) error {
	text, err := e.ReadOwnFile(ctx, configPath)
	if err != nil {
		return err
	}
	if found := listenPortLine.FindStringSubmatch(text); found != nil && found[1] != strconv.Itoa(r.Port) {
		port, _ := strconv.Atoi(found[1]) // only digits match
		e.AddClosedPort(ctx, "pgbouncer.port", port, true)
	}
	return nil
}
