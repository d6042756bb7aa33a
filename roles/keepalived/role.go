// Package keepalived gives the balancers virtual addresses: one of them has the addresses
// at a time, and another takes them when it fails. Clients need to know no other address.
//
// The balancers tell each other by VRRP that they are there. The one with the addresses
// gives them up when its HAProxy does not answer, or has no leader to lead to while
// another balancer has one. It keeps them when nobody has a leader: the clients of the
// replicas would lose their connections for nothing.
//
// It needs a network in which any host can take an address. Most clouds have none. Let
// only hosts into that network that you trust: whoever is in it can take the addresses
// without VRRP, too.
package keepalived

import (
	"slices"

	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

// Name is the role's name in inventories.
const Name = "keepalived"

// Role is the section keepalived.
type Role struct {
	// The addresses that clients connect to: free ones, in a network of the balancers.
	// One balancer has all of them at a time. Without any, pgrun installs nothing,
	// and does not stop a keepalived that runs.
	VirtualIPs []virtual.Address `yaml:"virtual_ips"`
	// The network interface that gets the addresses. By default each address goes to the
	// interface that is in its network.
	Interface string `yaml:"interface"`
	// The number by which the balancers of a cluster know each other's messages, 1 to 255.
	// 0 is the last byte of the first address. It matters only where a balancer runs
	// another VRRP too: the messages go to the other balancers alone.
	VirtualRouterID int `yaml:"virtual_router_id"`
	// Which balancer takes over when several could: the one with the highest number, 1 to
	// 254. 0 prefers them in the inventory's order. A balancer that comes back leaves the
	// addresses where they are, whatever its number: each move ends connections.
	Priority int `yaml:"priority"`
}

// New returns the role with its defaults.
func New() runner.Role { return &Role{} }

// Wanted reports whether the balancer has virtual addresses.
func (r *Role) Wanted(*runner.View) bool { return len(r.VirtualIPs) > 0 }

// highest is the first balancer's priority. The address owner of VRRP would have 255.
const highest = 254

// priority is distinct, and stays the same when a balancer comes after the others. High
// ones take over sooner: the wait grows with the distance from 256.
func (r *Role) priority(v *runner.View) int {
	if r.Priority != 0 {
		return r.Priority
	}
	return highest - r.place(v)
}

// place is the balancer's in the inventory, from 0.
func (r *Role) place(v *runner.View) int {
	return v.Place("balancers", v.Host.Name)
}

func (r *Role) routerID() int {
	if r.VirtualRouterID != 0 {
		return r.VirtualRouterID
	}
	bytes := r.VirtualIPs[0].AsSlice()
	if len(bytes) == 0 { // a problem that is reported
		return 1
	}
	return max(1, int(bytes[len(bytes)-1]))
}

// Publish tells the other balancers, and HAProxy on this host, of the addresses.
func (r *Role) Publish(v *runner.View) any {
	if !r.Wanted(v) {
		return nil
	}
	return r.told(v)
}

func (r *Role) told(v *runner.View) virtual.Told {
	told := r.wanted(v).Told()
	told.RouterID, told.Priority = r.routerID(), r.priority(v)
	return told
}

func (r *Role) wanted(v *runner.View) virtual.Wanted {
	return runner.Section[*haproxy.Role](v).Shares(virtual.Keepalived(), r.VirtualIPs, r.Interface)
}

// Claims are what keepalived has on its host, and the addresses at which clients reach
// whichever balancer has them.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if !r.Wanted(v) {
		return runner.Claims{}
	}
	unit := virtual.Keepalived().Unit
	return runner.Claims{
		Ports:    []runner.Port{{Number: 112, Protocol: "vrrp", What: "keepalived", Unit: unit, Groups: []string{"balancers"}}},
		Units:    []string{unit},
		Packages: packages().Names,
		Shared:   r.wanted(v).Told().Addresses,
	}
}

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
		v.Problem("virtual_ips",
			"none is of the same kind (IPv4 or IPv6) as %s, by which the balancers know each other: add one", v.Host.Address)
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
			v.Problem("virtual_router_id", "is %d, and %d on %s: the balancers of a cluster have the same", mine.RouterID,
				other.RouterID, p.Name)
		case other.Priority == mine.Priority:
			v.Problem("priority", "%d is the priority of %s too: write another, or leave it out on all balancers",
				mine.Priority, p.Name)
		}
	}
}
