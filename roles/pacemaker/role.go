// Package pacemaker gives the balancers virtual IPs, like keepalived, but requires a quorum: a balancer can hold the
// addresses only while it reaches more than half of all balancers. So it needs three of them, and survives the loss of
// one.
//
// In a network partition, keepalived lets both sides hold the addresses, whereas Pacemaker makes the minority release
// them. To guarantee the release, the majority powers off a lost balancer before taking over. This is called fencing,
// and it needs a suitable device.
//
// systemd runs HAProxy on every balancer all the time. Pacemaker only monitors it, as a resource that moves with the
// addresses. So a balancer takes over without starting HAProxy, and is upgraded like any other.
//
// Every host writes its own configuration, so pcsd does not run. Only corosync's port is open, and its messages are
// encrypted. The command pcs is installed for operators, as in `pcs status`.
package pacemaker

import (
	"maps"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

// Name is the role's name in inventories.
const Name = "pacemaker"

// Role is the section pacemaker.
type Role struct {
	// The addresses that clients connect to: unused ones in a network of the balancers. One balancer holds all of them at
	// a time. If the list is empty, pgrun installs nothing and does not stop a running Pacemaker.
	VirtualIPs []config.VirtualIP `yaml:"virtual_ips"`
	// The network interface that gets the addresses, the same on all balancers. By default each address is assigned to the
	// interface whose network contains it.
	Interface string `yaml:"interface"`
	// The balancers encrypt their messages with a key derived from this secret, and ignore all other messages. 16 bytes or
	// more, the same on all balancers. By Pacemaker's design, anyone who knows it, such as root on one balancer, can run
	// programs as root on all of them.
	Secret config.Secret `yaml:"secret"`
	// How the other balancers power this one off when they lose contact with it. None of them takes over its addresses
	// until that has succeeded.
	Fencing Fencing `yaml:"fencing"`
	// Runs without fencing. Two balancers can then hold the addresses at once for a few seconds: if one hangs and
	// recovers, or if it reaches its clients but not the other balancers. Both route clients to the same leader, so no
	// data is at risk.
	AcceptSplitBrain bool `yaml:"i_accept_split_brain"`
}

// Fencing is a device that powers a balancer off: its management board, its hypervisor or a switched power outlet.
type Fencing struct {
	// The program that controls the device, such as fence_redfish. It must be in Debian's package fence-agents. Agents
	// that use ipmitool, such as fence_ipmilan, pass the password on ipmitool's command line, where every user on a
	// balancer can read it.
	Agent string `yaml:"agent"`
	// The program's options, as `pcs stonith describe fence_redfish` lists them: {ip: 10.0.9.21, username: pgrun}. Options
	// that name another program to run are not allowed.
	Options map[string]string `yaml:"options"`
	// The options that are secret: {password: !file secrets/board}. Root can read them on
	// every balancer.
	Secrets map[string]config.Secret `yaml:"secrets"`
}

// New returns the role with its defaults.
func New() runner.Role { return &Role{} }

// Wanted reports whether the balancer has virtual addresses.
func (r *Role) Wanted(*runner.View) bool { return len(r.VirtualIPs) > 0 }

func (r *Role) addressSpec(v *runner.View) virtual.Wanted {
	balancer := runner.Section[*haproxy.Role](v)
	return virtual.Wanted{
		By: virtual.Pacemaker(), Addresses: r.VirtualIPs, Interface: r.Interface,
		Bind: balancer.Bind, Page: balancer.StatisticsPort,
	}
}

// Publish shares the virtual IPs with the other balancers and with HAProxy on this host.
func (r *Role) Publish(v *runner.View) any {
	if !r.Wanted(v) {
		return nil
	}
	published := r.addressSpec(v).Told()
	published.Fenced = r.Fencing.Agent != ""
	return published
}

// Claims returns the resources that Pacemaker uses on its host, and the virtual IPs.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if !r.Wanted(v) {
		return runner.Claims{}
	}
	return runner.Claims{
		Ports:    []runner.Port{{Number: 5405, Protocol: "udp", What: "corosync", Unit: corosync, Groups: []string{"balancers"}}},
		Units:    []string{corosync, virtual.Pacemaker().Unit},
		Packages: r.claimedPackages(),
		Shared:   r.addressSpec(v).Told().Addresses,
	}
}

// minBalancers is the smallest number of balancers that keeps a quorum when one is lost.
const minBalancers = 3

const minSecretLen = 16 // in bytes

var (
	agentName  = regexp.MustCompile(`^fence_[a-z0-9_]+$`)
	optionName = regexp.MustCompile(`^[a-z][a-z0-9_-]*$`)
	// programOption matches options that name a program, which root would run on every balancer.
	programOption = regexp.MustCompile(`[_-](path|script)$|sudo|^ssh[_-]options$`)
)

// maxMembers is Corosync's PROCESSOR_COUNT_MAX.
const maxMembers = 384

// Validate reports invalid settings.
func (r *Role) Validate(v *runner.View) {
	r.addressSpec(v).ValidateInterface(v)
	if !r.Wanted(v) {
		return
	}
	if _, both := runner.Published[virtual.Told](v.Host, virtual.Keepalived().Role); both {
		v.Problem("virtual_ips", "keepalived.virtual_ips is set for %s too, but only one service can manage the virtual "+
			"IPs: remove either the keepalived section or the pacemaker section", v.Host.Name)
		return
	}
	if n := v.Size("balancers"); n > maxMembers {
		v.Problem("virtual_ips", "%d balancers are more than Corosync supports: %d at most", n, maxMembers)
		return
	}
	r.addressSpec(v).Validate(v)
	virtual.WarnOnEC2(v)
	if n := len(v.Group("balancers")); n < minBalancers {
		v.Problem("virtual_ips", "%d balancers are too few, since no majority is left when one fails: use %d or more, or "+
			"choose keepalived, which needs two", n, minBalancers)
	}
	r.validateOthers(v)
	if !r.Secret.IsSet() {
		v.Problem("secret", "is missing: the balancers need it to authenticate each other. Make one with `openssl rand "+
			"-base64 24`, and refer to it, as in secret: !file secrets/pacemaker")
	}
	r.validateFencing(v)
}

// ValidateSecrets reports a secret that can be guessed.
func (r *Role) ValidateSecrets(v *runner.View) {
	if n := len(r.Secret.Reveal()); r.Wanted(v) && n > 0 && n < minSecretLen {
		v.Problem("secret", "has %d bytes and needs at least %d: make one with `openssl rand -base64 24`", n, minSecretLen)
	}
}

func (r *Role) validateFencing(v *runner.View) {
	f := r.Fencing
	switch {
	case f.Agent == "" && !r.AcceptSplitBrain:
		v.Problem("fencing", "is missing: without fencing, a balancer that hangs and recovers can hold the addresses at the "+
			"same time as another. Configure how to switch %s off, as in {agent: fence_redfish, options: {ip: 10.0.9.21, "+
			"username: pgrun}, secrets: {password: !file secrets/board}}, or accept the risk with i_accept_split_brain: true",
			v.Host.Name)
	case f.Agent != "" && r.AcceptSplitBrain:
		v.Problem("i_accept_split_brain",
			"is true, but a fencing device is configured: remove either this option or pacemaker.fencing on all balancers")
	case f.Agent != "" && !agentName.MatchString(f.Agent):
		v.Problem("fencing.agent", "%q is not a fence agent: their names are like fence_redfish", f.Agent)
	}
	for _, name := range slices.Sorted(maps.Keys(f.Options)) {
		f.validateOption(v, "fencing.options", name)
	}
	for _, name := range slices.Sorted(maps.Keys(f.Secrets)) {
		if _, twice := f.Options[name]; twice {
			v.Problem("fencing.secrets", "%q is also set in fencing.options: set it in only one place", name)
		}
		f.validateOption(v, "fencing.secrets", name)
	}
}

func (f Fencing) validateOption(v *runner.View, list, name string) {
	switch {
	case !optionName.MatchString(name):
		v.Problem(list, "%q is not the name of an option: `pcs stonith describe %s` lists them", name, f.Agent)
	case programOption.MatchString(name) && name != "api_path": // api_path is part of a URL
		v.Problem(list, "%s can name a program, which root would run on every balancer: remove that option", name)
	}
}

// validateOthers compares this host's pacemaker settings with those of the balancers that precede it in the inventory.
func (r *Role) validateOthers(v *runner.View) {
	for _, p := range v.Group("balancers") {
		if p.Name == v.Host.Name {
			return
		}
		if other, has := virtual.Of(p); has && other.Interface != r.Interface {
			v.Problem("interface", "is %q here and %q on %s: set the same interface on all balancers, or on none", r.Interface,
				other.Interface, p.Name)
		}
		if other, has := virtual.Of(p); has && other.Fenced != (r.Fencing.Agent != "") {
			v.Problem("fencing", "only one of %s and %s has a fencing device: configure fencing for all balancers, or for none",
				p.Name,
				v.Host.Name)
		}
		if nodeID(p) == nodeID(v.Host) {
			v.Problem("virtual_ips", "the addresses of %s and %s have the same last two bytes, which are used as the "+
				"corosync node ID: give one of them another address", p.Name, v.Host.Name)
		}
	}
}
