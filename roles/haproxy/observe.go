package haproxy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/status/reach"
	"github.com/pgrun/pgrun/runner"
)

// observeRoutes reports where clients are sent now, and the members to which they could not be sent after a failover.
func (r *Role) observeRoutes(ctx context.Context, o *runner.Observer) (status runner.Status) {
	text, _ := r.fetchStats(ctx, o.Reader, "/;csv")
	rows, err := statisticsLines(text)
	if err != nil {
		return status
	}
	seen := observed.Balancer{MayRejectReads: r.ReplicasPort != 0 && !r.ReplicasFallback}
	seen.Writes, _ = listRouted(rows, writes)
	if seen.Reads, _ = listRouted(rows, "replicas"); r.ReplicasPort == 0 {
		seen.Reads = seen.Writes
	}
	members := o.Group("postgres")
	findings := make([][]runner.Finding, len(members))
	var group sync.WaitGroup
	for i, p := range members {
		at := slices.IndexFunc(rows, func(row statsRow) bool { return row.proxy == writes && row.server == p.Name })
		switch {
		case p.Parked:
		case at < 0 || rows[at].isDisabled():
			seen.Unreachable = append(seen.Unreachable, p.Name)
		case !rows[at].isUp(): // findBlockedPorts has the leader
			group.Go(func() { findings[i] = probeCandidate(ctx, o, p, rows[at].serverState) })
		}
	}
	status.AddFindings(r.findLimits(ctx, o, rows)...)
	group.Wait()
	for i, found := range findings {
		if status.AddFindings(found...); len(found) > 0 {
			seen.Unreachable = append(seen.Unreachable, members[i].Name)
		}
	}
	record.Add(&status, seen)
	return status
}

// probeCandidate returns why writes would not reach a member if it became the leader.
func probeCandidate(ctx context.Context, o *runner.Observer, p runner.Peer, state serverState) []runner.Finding {
	if state.lacksResponse() {
		findings := reach.Probe(ctx, o, reach.PortsOf(o.View, "patroni", false, p)...)
		if len(findings) == 0 && state.hasTLSError() {
			return []runner.Finding{describeTLSError(ctx, o, p)}
		}
		return withoutCertainty(findings)
	}
	endpoint, known := p.Door(runner.DoorServer)
	if !known {
		return nil
	}
	port := runner.Port{Number: endpoint.Port, What: "for clients"}
	findings := reach.Probe(ctx, o, reach.Target{Peer: p, Port: port})
	if len(findings) == 0 {
		return nil
	}
	if node, _ := patroniOf(p).Node(ctx, o); !node.Up() || isPortChanged(ctx, o, p) { // the member reports that itself
		return nil
	}
	return withoutCertainty(findings)
}

// isPortChanged reports whether a running member has another port than the inventory. A run refuses that change,
// so HAProxy does not use the inventory's port either.
func isPortChanged(ctx context.Context, o *runner.Observer, p runner.Peer) bool {
	cluster, _ := patroniOf(p).Cluster(ctx, o) // without a response, the port is unknown
	m, _ := cluster.Member(p.Name)
	wanted, _ := rest.PublishedBy(p)
	return m.Port != 0 && m.Port != wanted.PostgresPort
}

// withoutCertainty marks findings that do not keep HAProxy from working now.
func withoutCertainty(findings []runner.Finding) []runner.Finding {
	for i := range findings {
		findings[i].Certain = false
	}
	return findings
}

// hasTLSError reports whether the last health check failed in the handshake. A timeout may be due to load.
func (s serverState) hasTLSError() bool { return strings.TrimPrefix(s.check, "* ") == "L6RSP" }

func describeTLSError(ctx context.Context, o *runner.Observer, p runner.Peer) runner.Finding {
	f := runner.Finding{
		Code: fault.BalancerTLSFailed, Object: p.Name,
		Layer: runner.LayerClients, Settles: 15 * time.Second, Hosts: []string{o.Host.Name, p.Name},
	}
	what := fmt.Sprintf("HAProxy on %s fails in the TLS handshake with Patroni of %s", o.Host.Name, p.Name)
	return f.Cure(what, advice.Say("to renew the certificates, ").Run("site.yml")).
		Explain("HAProxy sends no clients to %s. %s", p.Name, journald.Quote(ctx, o, unit, journald.Recently()))
}
