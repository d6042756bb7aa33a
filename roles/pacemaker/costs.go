package pacemaker

import (
	"context"
	"net/netip"

	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// CostRules declares to the engine what a change of each key costs.
func (*Role) CostRules() []costrule.Rule {
	return []costrule.Rule{
		{Keys: "pacemaker.virtual_ips", Kind: runner.CostClients, Measure: measureRemovedAddresses},
		cost.Clients("pacemaker.interface", nil, "may move the virtual IPs, which ends their sessions"),
		cost.Clients("pacemaker.fencing.agent", cost.Becomes(""), "lets two balancers hold the virtual IPs at once"),
	}
}

func measureRemovedAddresses(ctx context.Context, e *costrule.Estimate) error {
	state, err := e.Unit(ctx, virtual.Pacemaker().Unit)
	if err != nil {
		return err
	}
	if state.ActiveState != "active" {
		return nil
	}
	cib, err := queryCIB(ctx, e)
	if err != nil {
		return err
	}
	e.AddRemovedVirtualIPs(ctx, "pacemaker.virtual_ips", cib.listVirtualIPs(false))
	return nil
}

// listVirtualIPs returns the addresses of the IPaddr2 resources. A fencing device has an option "ip" too.
func (e element) listVirtualIPs(isInResource bool) (list []netip.Addr) {
	if address, _ := netip.ParseAddr(e.attrValue("value")); isInResource && e.attrValue("name") == "ip" {
		return []netip.Addr{address}
	}
	for _, child := range e.Children {
		list = append(list, child.listVirtualIPs(isInResource || e.attrValue("type") == "IPaddr2")...)
	}
	return list
}
