package haproxy

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/internal/status/reach"
	"github.com/pgrun/pgrun/runner"
)

// noWriterFault classifies a balancer that does not send writes to exactly one server.
func noWriterFault(v *runner.View) runner.Finding {
	return runner.Finding{
		Code: fault.BalancerNoPrimary, Layer: runner.LayerClients, Broken: true, Settles: time.Minute,
		Hosts: append(runner.Names(v.Group("postgres")), v.Host.Name),
	}
}

// explainRejectedLogin returns the error for statistics that pgrun may not read. HAProxy may be healthy.
func explainRejectedLogin() error {
	unknown := runner.Finding{Code: fault.StateUnknown, Layer: runner.LayerClients, Kind: runner.FaultUnknown}
	return observe.Hint(unknown, errors.New("HAProxy rejects haproxy.statistics_password or statistics_user"),
		advice.Say("if somebody else has changed them, update your checkout of the inventory and its secrets; "+
			"or, to apply your values, ").Run("site.yml"))
}

// findFaults returns the faults of a running HAProxy.
func (r *Role) findFaults(ctx context.Context, o *runner.Observer, unhealthy error) ([]runner.Finding, error) {
	blocked, err := r.findBlockedPorts(ctx, o, unhealthy)
	others, unread := r.listFaults(ctx, o)
	return append(others, blocked...), cmp.Or(err, unread)
}

// findBlockedPorts probes the ports of the health checks if there is no server for writes. Otherwise it probes the port
// to which writes go, which the checks do not use.
func (r *Role) findBlockedPorts(ctx context.Context, o *runner.Observer, unhealthy error) ([]runner.Finding, error) {
	members := o.Group("postgres")
	if unhealthy != nil {
		return reach.Probe(ctx, o, reach.PortsOf(o.View, "patroni", false, members...)...), nil
	}
	text, err := r.fetchStats(ctx, o.Reader, "/;csv")
	if err != nil {
		return nil, err
	}
	states, err := serverStates(text, writes)
	if err != nil {
		return nil, err
	}
	var targets []reach.Target
	for _, p := range members {
		endpoint, known := p.Door(runner.DoorServer)
		if known && slices.ContainsFunc(states, func(s serverState) bool { return s.server == p.Name && s.isUp() }) {
			targets = append(targets, reach.Target{Peer: p, Port: runner.Port{Number: endpoint.Port, What: "the leader"}})
		}
	}
	findings := reach.Probe(ctx, o, targets...)
	isRefused := len(findings) > 0 && findings[0].Link.IsBlocked // a dead host would only cost another timeout
	if isRefused && isPortChanged(ctx, o, targets[0].Peer) {
		return nil, nil
	}
	for i := range findings {
		f := &findings[i]
		f.Broken, f.Stops, f.Hosts = true, runner.Writes, append(f.Hosts, o.Host.Name) // other balancers may reach it
		f.Harm = "writes do not reach the leader"
	}
	return findings, nil
}
