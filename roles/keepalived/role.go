// Package keepalived gives the balancers virtual IPs. One balancer holds them at a time, and another takes over when it
// fails, so clients need no other address.
//
// The balancers exchange VRRP advertisements. The holder releases the addresses if its HAProxy does not respond, or if
// its HAProxy cannot route to a leader while another balancer's can. If no balancer can route to a leader, the holder
// keeps the addresses, since moving them would needlessly disconnect the replicas' clients.
//
// keepalived needs a network in which any host can claim an address, which most clouds do not offer. Admit only trusted
// hosts to that network: any host in it can claim the addresses, even without VRRP.
package keepalived

import (
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

// Name is the role's name in inventories.
const Name = "keepalived"

// Role is the section keepalived.
type Role struct {
	// The addresses that clients connect to: unused ones in a network of the balancers. One balancer holds all of them at
	// a time. If the list is empty, pgrun installs nothing and does not stop a running keepalived.
	VirtualIPs []config.VirtualIP `yaml:"virtual_ips"`
	// The network interface that gets the addresses. By default each address is assigned to the interface whose network
	// contains it.
	Interface string `yaml:"interface"`
	// The VRRP router ID, 1 to 255, which identifies the messages of a cluster's balancers. 0 means the last byte of the
	// first address. It matters only if a balancer also runs another VRRP instance, since the messages are unicast to the
	// other balancers.
	VirtualRouterID int `yaml:"virtual_router_id"`
	// The VRRP priority, 1 to 254. Among the balancers that can take over, the one with the highest number wins. With 0,
	// balancers are preferred in inventory order. A balancer that comes back never preempts, whatever its priority, since
	// each move closes connections.
	Priority int `yaml:"priority"`
}

// New returns the role with its defaults.
func New() runner.Role { return &Role{} }

// Wanted reports whether the balancer has virtual addresses.
func (r *Role) Wanted(*runner.View) bool { return len(r.VirtualIPs) > 0 }

// maxPriority is the first balancer's priority. VRRP reserves 255 for the address owner.
const maxPriority = 254

// vrrpPriority returns this balancer's VRRP priority. The default depends on its position in the inventory.
func (r *Role) vrrpPriority(v *runner.View) int {
	if r.Priority != 0 {
		return r.Priority
	}
	// The default is unique, and stays the same when a balancer is appended to the inventory. It counts down from the
	// maximum, because a lower priority means a longer takeover delay.
	return maxPriority - r.inventoryIndex(v)
}

// inventoryIndex returns the balancer's zero-based position in the inventory.
func (r *Role) inventoryIndex(v *runner.View) int {
	return v.Place("balancers", v.Host.Name)
}

func (r *Role) routerID() int {
	if r.VirtualRouterID != 0 {
		return r.VirtualRouterID
	}
	bytes := r.VirtualIPs[0].AsSlice()
	if len(bytes) == 0 { // Validate reports the invalid address
		return 1
	}
	return max(1, int(bytes[len(bytes)-1]))
}

// Publish shares the virtual IPs with the other balancers and with HAProxy on this host.
func (r *Role) Publish(v *runner.View) any {
	if !r.Wanted(v) {
		return nil
	}
	return r.publishedData(v)
}

func (r *Role) publishedData(v *runner.View) virtual.Told {
	published := r.addressSpec(v).Told()
	published.RouterID, published.Priority = r.routerID(), r.vrrpPriority(v)
	return published
}

func (r *Role) addressSpec(v *runner.View) virtual.Wanted {
	balancer := runner.Section[*haproxy.Role](v)
	return virtual.Wanted{
		By: virtual.Keepalived(), Addresses: r.VirtualIPs, Interface: r.Interface,
		Bind: balancer.Bind, Page: balancer.StatisticsPort,
	}
}

// Claims returns the resources that keepalived uses on its host, and the virtual IPs.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if !r.Wanted(v) {
		return runner.Claims{}
	}
	unit := virtual.Keepalived().Unit
	return runner.Claims{
		Ports:    []runner.Port{{Number: 112, Protocol: "vrrp", What: "keepalived", Unit: unit, Groups: []string{"balancers"}}},
		Units:    []string{unit},
		Packages: aptPackages().Names,
		Shared:   r.addressSpec(v).Told().Addresses,
	}
}

// Validate reports invalid settings.
func (r *Role) Validate(v *runner.View) {
	r.addressSpec(v).ValidateInterface(v)
	if r.VirtualRouterID < 0 || r.VirtualRouterID > 255 {
		v.Problem("virtual_router_id", "%d is out of range: use a value from 1 to 255, or leave it out", r.VirtualRouterID)
	}
	if r.Priority < 0 || r.Priority > maxPriority {
		v.Problem("priority", "%d is out of range: use a value from 1 to %d, or leave it out", r.Priority, maxPriority)
	}
	if !r.Wanted(v) {
		return
	}
	if n := v.Size("balancers"); n > maxPriority {
		v.Problem("virtual_ips", "%d balancers are too many to share an address: %d at most", n, maxPriority)
		return
	}
	r.addressSpec(v).Validate(v)
	virtual.WarnOnEC2(v)
	if !slices.ContainsFunc(r.VirtualIPs, func(a config.VirtualIP) bool { return a.Is4() == v.Host.Address.Is4() }) {
		v.Problem("virtual_ips",
			"no virtual IP is in the same address family (IPv4 or IPv6) as %s, the address that this balancer uses for VRRP: "+
				"add a virtual IP of that family",
			v.Host.Address)
	}
	balancers := v.Group("balancers")
	if len(balancers) == 1 {
		v.Warning("virtual_ips", "%s is the only balancer, so nobody takes over when it fails", v.Host.Name)
	}
	r.validateNumbers(v, balancers[:r.inventoryIndex(v)])
}

// validateNumbers compares the router ID and priority with those of the balancers listed before this one.
func (r *Role) validateNumbers(v *runner.View, before []runner.Peer) {
	mine := r.publishedData(v)
	for _, p := range before {
		other, has := runner.Published[virtual.Told](p, Name)
		switch {
		case !has || !slices.Equal(other.Addresses, mine.Addresses): // already reported as a problem
		case other.RouterID != mine.RouterID:
			v.Problem("virtual_router_id", "is %d here and %d on %s: the balancers of a cluster need the same value",
				mine.RouterID,
				other.RouterID, p.Name)
		case other.Priority == mine.Priority:
			v.Problem("priority", "%d is the priority of %s too: choose a different priority, or leave it out on all balancers",
				mine.Priority, p.Name)
		}
	}
}
