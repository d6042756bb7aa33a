package keepalived

import (
	"slices"

	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

// Validate reports what is wrong with the section.
func (r *Role) Validate(v *runner.View) {
	r.wanted(v).ValidateInterface(v)
	if r.VirtualRouterID < 0 || r.VirtualRouterID > 255 {
		v.Problem("virtual_router_id", "%d is out of range: write 1 to 255, or leave it out", r.VirtualRouterID)
	}
	if r.Priority < 0 || r.Priority > highest {
		v.Problem("priority", "%d is out of range: write 1 to %d, or leave it out", r.Priority, highest)
	}
	if !r.Wanted(v) {
		return
	}
	if n := v.Size("balancers"); n > highest {
		v.Problem("virtual_ips", "%d balancers are more than can share an address: %d at most", n, highest)
		return
	}
	r.wanted(v).Validate(v)
	virtual.WarnOnEC2(v)
	if !slices.ContainsFunc(r.VirtualIPs, func(a virtual.Address) bool { return a.Is4() == v.Host.Address.Is4() }) {
		v.Problem("virtual_ips", "none is of the same kind (IPv4 or IPv6) as %s, by which the balancers know each other: add one", v.Host.Address)
	}
	balancers := v.Group("balancers")
	if len(balancers) == 1 {
		v.Warning("virtual_ips", "%s is the only balancer, so nobody takes over when it fails", v.Host.Name)
	}
	r.validateNumbers(v, balancers[:r.place(v)])
}

// validateNumbers compares with the balancers before this one.
func (r *Role) validateNumbers(v *runner.View, before []runner.Peer) {
	mine := r.told(v)
	for _, p := range before {
		other, has := runner.Published[virtual.Told](p, Name)
		switch {
		case !has || !slices.Equal(other.Addresses, mine.Addresses): // which is a problem already
		case other.RouterID != mine.RouterID:
			v.Problem("virtual_router_id", "is %d, and %d on %s: the balancers of a cluster have the same", mine.RouterID, other.RouterID, p.Name)
		case other.Priority == mine.Priority:
			v.Problem("priority", "%d is the priority of %s too: write another, or leave it out on all balancers", mine.Priority, p.Name)
		}
	}
}
