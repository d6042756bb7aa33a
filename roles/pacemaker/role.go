// Package pacemaker gives the balancers virtual addresses, as keepalived does, but lets a
// majority decide: a balancer can have the addresses only while it reaches more than half of
// all balancers. So it needs three of them, and survives the loss of one.
//
// When the network is cut in two, keepalived lets both sides have the addresses. Pacemaker
// makes the smaller side give them up. To be sure of that, the others switch a lost balancer
// off before they take over. This is fencing, and needs a device that can do it.
//
// systemd runs HAProxy on every balancer all the time. Pacemaker only watches it, as a
// resource that moves together with the addresses. So a balancer takes over without a
// start, and is upgraded like any other.
//
// Every host writes its own configuration, so pcsd does not run. Only corosync's port is
// open, and its messages are encrypted. The command pcs is there for people: pcs status.
package pacemaker

import (
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

// Name is the role's name in inventories.
const Name = "pacemaker"

// Role is the section pacemaker.
type Role struct {
	// The addresses that clients connect to: free ones, in a network of the balancers.
	// One balancer has all of them at a time. Without any, pgrun installs nothing,
	// and does not stop a Pacemaker that runs.
	VirtualIPs []virtual.Address `yaml:"virtual_ips"`
	// The network interface that gets the addresses, the same on all balancers. By default
	// each address goes to the interface that is in its network.
	Interface string `yaml:"interface"`
	// The balancers encrypt their messages with a key that is made from this, and ignore all
	// other messages. 16 bytes or more, the same on all balancers. Whoever knows it, such as
	// root on one balancer, can run programs as root on all of them: Pacemaker works like that.
	Secret config.Secret `yaml:"secret"`
	// How the other balancers switch this one off when they have lost it. None of them takes
	// over its addresses before that has succeeded.
	Fencing Fencing `yaml:"fencing"`
	// Goes without fencing. A balancer that hangs and comes back, or that reaches its clients
	// but not the other balancers, then has the addresses for some seconds while another has
	// them too. Both send clients to the same leader, so no data is at risk.
	AcceptSplitBrain bool `yaml:"i_accept_split_brain"`
}

// Fencing is a device that switches a balancer off: its management board, its hypervisor or
// its socket.
type Fencing struct {
	// The program that controls the device, such as fence_redfish. It must be in Debian's
	// package fence-agents. Those that use ipmitool, such as fence_ipmilan, pass it the
	// password as an argument, which every account of a balancer can read.
	Agent string `yaml:"agent"`
	// The program's options, as `pcs stonith describe fence_redfish` lists them:
	// {ip: 10.0.9.21, username: pgrun}. None may name another program.
	Options map[string]string `yaml:"options"`
	// The options that are secret: {password: !file secrets/board}. Root can read them on
	// every balancer.
	Secrets map[string]config.Secret `yaml:"secrets"`
}

// New returns the role with its defaults.
func New() runner.Role { return &Role{} }

// Wanted reports whether the balancer has virtual addresses.
func (r *Role) Wanted(*runner.View) bool { return len(r.VirtualIPs) > 0 }

func (r *Role) wanted(v *runner.View) virtual.Wanted {
	return runner.Section[*haproxy.Role](v).Shares(virtual.Pacemaker(), r.VirtualIPs, r.Interface)
}

// Publish tells the other balancers, and HAProxy on this host, of the addresses.
func (r *Role) Publish(v *runner.View) any {
	if !r.Wanted(v) {
		return nil
	}
	told := r.wanted(v).Told()
	told.Fenced = r.Fencing.Agent != ""
	return told
}

// Claims are what the cluster has on its host, and the addresses at which clients reach
// whichever balancer has them.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if !r.Wanted(v) {
		return runner.Claims{}
	}
	return runner.Claims{
		Ports:    []runner.Port{{Number: 5405, Protocol: "udp", What: "corosync", Unit: corosync, Groups: []string{"balancers"}}},
		Units:    []string{corosync, virtual.Pacemaker().Unit},
		Packages: r.claimed(),
		Shared:   r.wanted(v).Told().Addresses,
	}
}
