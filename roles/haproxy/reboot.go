package haproxy

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

// Evacuation keeps the last working balancer from rebooting.
func (*Role) Evacuation() runner.Evacuation {
	return runner.Evacuation{Gate: checkExcludedBalancers, Outage: explainOutage}
}

func explainOutage(_ context.Context, o *runner.Observer) (string, error) {
	if o.Size("balancers") == 1 {
		return "it is the only balancer", nil
	}
	if _, has := virtual.Of(o.Host); has && len(virtual.Others(o.View)) == 0 {
		return "no other balancer can take its virtual IPs", nil
	}
	return "", nil
}

// checkExcludedBalancers connects to the balancers that are not in this run, and so cannot check themselves.
func checkExcludedBalancers(ctx context.Context, o *runner.Observer) error {
	for _, p := range o.Group("balancers") {
		for _, endpoint := range p.Doors(runner.DoorWrites) {
			if endpoint.Shared || endpoint.Rank < 0 || !slices.Contains(o.LeftOut, p.Name) {
				continue
			}
			address := netip.AddrPortFrom(endpoint.Address, uint16(endpoint.Port)).String()
			if _, err := o.Get(ctx, modules.Request{URL: "tcp://" + address, Deadline: 2 * time.Second}); err != nil {
				return runner.Refusing("the balancer %s does not respond", p.Name).
					Because("%v. That balancer must serve the clients while %s reboots", err, o.Host.Name).
					Next("see `pgrun status`")
			}
		}
	}
	return nil
}
