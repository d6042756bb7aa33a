// Package firewall lets in only what a host's services need, SSH, and what you allow. The
// needs follow from the inventory: each role says which ports it has and who has to
// reach them.
//
// The rules are a table of their own in nftables. A packet must pass the tables of others
// (ufw, Docker, your own) too: this one opens nothing that they close. It does not see
// what is on its way to containers.
//
// Once new rules are in effect, pgrun connects anew, and the gateway and the other hosts have
// to answer the host as before. If one of them fails, the host restores the former rules within
// a minute. With --local nobody connects from outside, so check ssh_networks yourself.
//
// If the hosts reach each other through a tunnel such as VXLAN, add its port to allow.
//
// When a host is added or gets another address, the others learn of it by the same run. One
// with --limit leaves them as they are, and they do not let the host in.
package firewall

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// Name is the role's name in inventories.
const Name = "firewall"

// Role is the section firewall.
type Role struct {
	// Whether the host has the firewall; false removes it. Without this key pgrun leaves a
	// host as it is, and refuses one that has pgrun's firewall: the old rules would block the
	// ports of services that are added later.
	Enabled *bool `yaml:"enabled"`
	// What else to let in, such as monitoring.
	Allow []Opening `yaml:"allow"`
	// The networks that may connect by SSH. The default is everywhere, since nobody else
	// can know where you will be when you need it. pgrun refuses networks without the
	// address that you come from, if you come by SSH. To let sshd listen on another port,
	// add that to allow first.
	SSHNetworks []netip.Prefix `yaml:"ssh_networks"`
}

// Opening is a port of something that pgrun does not set up.
type Opening struct {
	// The port, 1 to 65535.
	Port int `yaml:"port"`
	// tcp or udp. The default is tcp.
	Protocol string `yaml:"protocol"`
	// The networks that may reach it. There is no default: an address is a network too
	// (10.0.0.9/32), and 0.0.0.0/0 and ::/0 are everybody.
	Networks []netip.Prefix `yaml:"networks"`
}

// New returns the role with its defaults.
func New() runner.Role { return &Role{} }

// BaseRole has built-in playbooks run the role without a section too.
func (*Role) BaseRole() {}

func (r *Role) on() bool { return r.Enabled != nil && *r.Enabled }

// Apply opens what is needed from now on. What was open before stays so until the action
// tighten: services may still listen on their old ports.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	switch {
	case r.Enabled == nil:
		return refuseForgotten(ctx, t.Observer)
	case !r.on():
		return remove(ctx, t)
	}
	// The package's own service would load rules of somebody else.
	if err := t.Ensure(ctx, apt.Packages{Names: []string{"nftables"}, Services: []string{"nftables"}}); err != nil {
		return err
	}
	ruleset, ssh, err := r.ruleset(ctx, t.Observer)
	if err != nil {
		return err
	}
	if r.untried(ssh) {
		t.Warn("firewall.ssh_networks limits who can connect to %s by SSH, and nobody tried whether you still can, since this run did not come by SSH: make sure that your address is in one of the networks", t.Host.Name)
	}
	return t.Ensure(ctx,
		loading{ruleset: ruleset, stays: whole, target: t},
		modules.File{Path: unitPath, Content: unitText, Attributes: modules.Root(0o644)},
		modules.Service{Name: unit},
	)
}

// refuseForgotten refuses a host whose firewall the inventory does not mention any more. Its
// rules would stay as they are, and close the ports of whatever comes or moves later.
func refuseForgotten(ctx context.Context, o *runner.Observer) error {
	_, err := o.Lstat(ctx, rulesPath) // the first file that comes, and the last that goes
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return runner.Refusing("%s has pgrun's firewall, and the inventory does not mention it any more", o.Host.Name).
		Next("write firewall.enabled: true to keep it, or false to remove it")
}

// Actions are the check before anything is changed, and what closes old ports.
func (r *Role) Actions() []runner.Action {
	on := func(*runner.View) bool { return r.on() }
	return []runner.Action{
		{Name: "check", Wanted: on, Unanimous: true, Do: r.check},
		{Name: "tighten", Wanted: on, Do: r.tighten},
	}
}

// check refuses a host that cannot have the firewall, and rules that would lock the
// operator out. It names what else the first rules close.
func (r *Role) check(ctx context.Context, t *runner.Target) error {
	if _, err := listing(ctx, t); err != nil {
		return err
	}
	ruleset, _, err := r.ruleset(ctx, t.Observer)
	if err != nil {
		return err
	}
	if there, err := modules.Lookup(ctx, t, rulesPath); err != nil || there != nil {
		return err
	}
	closed, err := ruleset.closes(ctx, t.Observer)
	if len(closed) > 0 {
		t.Warn("the firewall of %s will close ports on which something listens: %s. If other hosts need one of them, add it to firewall.allow", t.Host.Name, strings.Join(closed, ", "))
	}
	return err
}

// tighten takes away what was open for the services as they were before the run, unless
// one still needs it.
func (r *Role) tighten(ctx context.Context, t *runner.Target) error {
	ruleset, _, err := r.ruleset(ctx, t.Observer)
	if err != nil {
		return err
	}
	needed, err := ruleset.needed(ctx, t.Observer)
	if err != nil {
		return err
	}
	return t.Ensure(ctx, loading{ruleset: ruleset, stays: needed, target: t})
}

// Validate reports what is wrong with the section.
func (r *Role) Validate(v *runner.View) {
	if r.Enabled == nil && (len(r.Allow) > 0 || len(r.SSHNetworks) > 0) {
		v.Problem("enabled", "is not there, so the rest of the section has no effect: write enabled: true")
	}
	for i, o := range r.Allow {
		key := fmt.Sprintf("allow[%d]", i)
		if o.Port < 1 || o.Port > 65535 {
			v.Problem(key+".port", "%d is not a port; write one between 1 and 65535", o.Port)
		}
		if o.Protocol != "" && o.Protocol != "tcp" && o.Protocol != "udp" {
			v.Problem(key+".protocol", "%q is neither tcp nor udp", o.Protocol)
		}
		if len(o.Networks) == 0 {
			v.Problem(key+".networks", "names nobody who may reach port %d: write networks: [10.0.0.0/16], or [0.0.0.0/0, "+
				"\"::/0\"] for everybody", o.Port)
		}
		validateNetworks(v, key+".networks", o.Networks)
	}
	validateNetworks(v, "ssh_networks", r.SSHNetworks)
}

func validateNetworks(v *runner.View, key string, networks []netip.Prefix) {
	for i, network := range networks {
		switch {
		case network.Addr().Is4In6():
			v.Problem(fmt.Sprintf("%s[%d]", key, i), "%s is an IPv4 network in IPv6's form: write it as in 10.0.0.0/16", network)
		case network != network.Masked():
			v.Problem(fmt.Sprintf("%s[%d]", key, i), "%s has bits of a host: write %s, or %s/%d for that host alone",
				network, network.Masked(), network.Addr(), network.Addr().BitLen())
		}
	}
}

const (
	unit     = "pgrun-firewall.service"
	unitPath = "/etc/systemd/system/" + unit
)

// unitText loads the confirmed rules at boot.
//
//go:embed pgrun-firewall.service
var unitText string

// remove takes away what an earlier run has brought. To stop the service removes the table.
func remove(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx,
		// Else its timer would bring rules back.
		modules.Func{Name: "no rules on trial", Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
			timer, err := r.Unit(ctx, undo+".timer")
			if err != nil || !timer.Running() {
				return nil, err
			}
			return &modules.Change{Summary: "a run was killed", Apply: endFormer}, nil
		}},
		modules.Service{Name: unit, Stopped: true, Disabled: true},
		modules.Func{Name: "no firewall of pgrun's",
			Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
				now, err := listing(ctx, r)
				if err != nil || now == "" {
					return nil, err
				}
				return &modules.Change{Summary: "rules in effect",
					Apply: func(ctx context.Context, h modules.Host) error { return load(ctx, h, forget) }}, nil
			}},
		modules.File{Path: unitPath, Absent: true},
		modules.File{Path: rulesPath, Absent: true},
	)
}
