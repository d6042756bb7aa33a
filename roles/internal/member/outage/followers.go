package outage

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// probeTimeout allows for a lost SYN.
const probeTimeout = 2500 * time.Millisecond

// probeMembers returns, for each other running member, queries.Reachable or why this one could not replicate from it.
func probeMembers(ctx context.Context, o *runner.Observer, c rest.Cluster) map[string]string {
	facts := map[string]string{}
	for p := range o.Each("postgres") {
		m, _ := c.Member(p.Name)
		if p.Name == o.Host.Name || m.Port == 0 || !m.Runs() && m.State != "streaming" {
			continue
		}
		facts[p.Name] = queries.Reachable
		address := netip.AddrPortFrom(p.Address, uint16(m.Port))
		if _, err := o.Get(ctx, modules.Request{URL: "tcp://" + address.String(), Deadline: probeTimeout}); err != nil {
			facts[p.Name] = fmt.Sprintf("port %d does not respond", m.Port)
		}
	}
	return facts
}

// ShowPeers is the action queries.Peers.
func ShowPeers(ctx context.Context, o *runner.Observer) (answer queries.ByName, err error) {
	c, err := rest.Of(o.Host).Cluster(ctx, o)
	if err != nil {
		return answer, err
	}
	return probeMembers(ctx, o, c), nil
}

// addIsolated adds the members that no other could follow: as the leader, each would have the only copy of its
// commits. The others are asked only about a member that this one cannot reach.
func addIsolated(ctx context.Context, o *runner.Observer, c rest.Cluster, unreachable map[string][]string) (err error) {
	var others []queries.Listing
	for name, fact := range probeMembers(ctx, o, c) {
		if fact == queries.Reachable {
			continue
		}
		if others == nil && !o.Local {
			if others, err = queries.Peers.Ask(ctx, o.Controller); err != nil {
				return err
			}
		}
		if !slices.ContainsFunc(others, func(a queries.Listing) bool { return a.Value[name] == queries.Reachable }) {
			unreachable[name] = append(unreachable[name], "any other member ("+fact+")")
		}
	}
	return nil
}
