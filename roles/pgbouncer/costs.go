package pgbouncer

import (
	"context"
	"net/netip"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

const modeKeys = "pgbouncer.pool_mode pgbouncer.databases[*].pool_mode pgbouncer.roles[*].pool_mode"

// CostRules declares to the engine what a change of each key costs.
func (r *Role) CostRules() []costrule.Rule {
	return []costrule.Rule{
		{Keys: "pgbouncer.port", Kind: runner.CostClients, Measure: r.measureClosedPort},
		{Keys: "postgres.hba cluster.networks haproxy.client_networks pki.required", Kind: runner.CostClients,
			Measure: r.measureLockouts},
		cost.Restart("pgbouncer.port pgbouncer.processes pgbouncer.parameters.listen_backlog "+
			"pgbouncer.parameters.pkt_buf pgbouncer.parameters.track_extra_parameters", "PgBouncer", unit),
		cost.Clients(modeKeys, cost.Becomes(transactionMode),
			"in transaction mode a SET passes to other clients, and LISTEN and session-level advisory locks stop working"),
		cost.Clients(modeKeys, cost.Leaves(transactionMode),
			"each client then takes one of max_connections, and a switchover ends its session"),
		cost.Clients("pgbouncer.max_clients", cost.IsLowered, "refuses clients beyond the new limit"),
		cost.Clients("pgbouncer.pool_size", cost.IsLowered, "makes clients beyond the new size wait"),
		cost.Clients("pgbouncer.wait_for_failover", cost.IsDisabled, "gives clients errors during a failover"),
	}
}

var listenPortLine = regexp.MustCompile(`(?m)^listen_port = (\d+)$`)

func (r *Role) measureClosedPort(ctx context.Context, e *costrule.Estimate) error {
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

// measureLockouts counts the clients that the pooler's present rules admit, and the wanted ones reject.
func (r *Role) measureLockouts(ctx context.Context, e *costrule.Estimate) error {
	present, err := e.ReadOwnFile(ctx, hbaPath)
	wanted := renderHBA(e.View)
	if err != nil || present == "" || present == wanted {
		return err
	}
	clients, err := r.listClients(ctx, e.Observer)
	if err != nil {
		return err
	}
	var sessions []logins.Session
	for _, c := range clients {
		address, _ := netip.ParseAddr(c["addr"]) // a client on a Unix socket has none
		sessions = append(sessions,
			logins.Session{Role: c["user"], Database: c["database"], Address: address.Unmap(), HasTLS: c["tls"] != ""})
	}
	if count := logins.CountLockouts(sessions, strings.Split(present, "\n"), strings.Split(wanted, "\n")); count > 0 {
		e.Add(costrule.Item{Key: e.ChooseKey("", "postgres.hba"),
			Text:     "PgBouncer keeps " + costrule.Sessions + " from reconnecting",
			Sessions: count, IsEndless: true})
	}
	return nil
}
