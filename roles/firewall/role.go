// Package firewall admits only SSH, the traffic that a host's services need, and what you allow. The services' needs
// are derived from the inventory: each role declares its ports and which hosts must reach them.
//
// The rules are a separate nftables table. A packet must also pass all other tables (ufw, Docker, your own), so pgrun's
// table cannot open a port that another table blocks. It does not filter traffic forwarded to containers.
//
// After loading new rules, pgrun opens a new connection, and checks that the host still reaches the gateway and the
// other hosts. If a check fails, the host rolls back to the previous rules within a minute. With --local there is no
// connection from outside to test, so check ssh_networks yourself.
//
// If the hosts reach each other through a tunnel such as VXLAN, add its port to allow.
//
// When a host is added or changes its address, the same run updates the other hosts' rules. A run with --limit skips
// the other hosts, so they will block the new address.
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
	"github.com/pgrun/pgrun/roles/internal/tools"
	"github.com/pgrun/pgrun/runner"
)

// Name is the role's name in inventories.
const Name = "firewall"

// Role is the section firewall.
type Role struct {
	// Whether the host has the firewall; false removes it. If this key is unset, pgrun changes nothing on the host. It
	// then refuses a host that still has pgrun's firewall, since the old rules would block the ports of services that are
	// added later.
	Enabled *bool `yaml:"enabled"`
	// Additional ports to open, such as for monitoring.
	Allow []Opening `yaml:"allow"`
	// The networks that may connect by SSH. The default is everywhere, since pgrun cannot know where you will need to
	// connect from. If you connect by SSH, pgrun refuses a list that excludes your address. To move sshd to another port,
	// add that port to allow first.
	SSHNetworks []netip.Prefix `yaml:"ssh_networks"`
}

// Opening is a port of a service that pgrun does not manage.
type Opening struct {
	// The port, 1 to 65535.
	Port int `yaml:"port"`
	// tcp or udp. The default is tcp.
	Protocol string `yaml:"protocol"`
	// The networks that may reach the port. There is no default. For a single address write 10.0.0.9/32; for any address
	// write 0.0.0.0/0 and ::/0.
	Networks []netip.Prefix `yaml:"networks"`
}

// New returns the role with its defaults.
func New() runner.Role { return &Role{} }

// BaseRole makes the built-in playbooks run the role even if the inventory does not configure it.
func (*Role) BaseRole() {}

func (r *Role) isEnabled() bool { return r.Enabled != nil && *r.Enabled }

// Apply opens the ports that are now needed. Previously open ports stay open until the "tighten" action runs, since
// services may still listen on them.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	switch {
	case r.Enabled == nil:
		return refuseForgotten(ctx, t.Observer)
	case !r.isEnabled():
		return removeFirewall(ctx, t)
	}
	if err := t.Ensure(ctx, tools.Nftables()); err != nil {
		return err
	}
	ruleset, ssh, err := r.buildRuleset(ctx, t.Observer)
	if err != nil {
		return err
	}
	if r.isSSHUntested(ssh) {
		t.Warn("firewall.ssh_networks limits who can connect to %s by SSH, but this run does not use SSH, "+
			"so pgrun could not test your access. Make sure that your address is in one of those networks", t.Host.Name)
	}
	return t.Ensure(ctx,
		loadStep{ruleset: ruleset, keep: keepWholeRule, target: t},
		modules.File{Path: unitPath, Content: unitText, Attributes: modules.Root(0o644)},
		modules.Service{Name: unit},
	)
}

// refuseForgotten refuses a host that has pgrun's firewall although firewall.enabled is no longer set. The stale rules
// would block services that are added or moved later.
func refuseForgotten(ctx context.Context, o *runner.Observer) error {
	_, err := o.Lstat(ctx, rulesPath) // this file is created first and removed last
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return runner.Refusing("%s has pgrun's firewall, but the inventory no longer sets firewall.enabled", o.Host.Name).
		Next("set firewall.enabled: true to keep the firewall, or false to remove it")
}

// Actions returns "check", a preflight check, and "tighten", which closes ports that are no longer needed.
func (r *Role) Actions() []runner.Action {
	on := func(*runner.View) bool { return r.isEnabled() }
	return []runner.Action{
		{Name: "check", Wanted: on, Unanimous: true, Do: r.checkHost},
		{Name: "tighten", Wanted: on, Do: r.tightenRules},
	}
}

// checkHost rejects a host that cannot have a firewall, and rules that would lock the operator out. If the host has no
// firewall yet, it also warns when the new rules will block a port that another service listens on.
func (r *Role) checkHost(ctx context.Context, t *runner.Target) error {
	if _, err := listTable(ctx, t); err != nil {
		return err
	}
	ruleset, _, err := r.buildRuleset(ctx, t.Observer)
	if err != nil {
		return err
	}
	if there, err := modules.Lookup(ctx, t, rulesPath); err != nil || there != nil {
		return err
	}
	closed, err := ruleset.closedPorts(ctx, t.Observer)
	if len(closed) > 0 {
		t.Warn("the firewall of %s will close ports on which something listens: %s. If other hosts need one of them, add it to firewall.allow", t.Host.Name, strings.Join(closed, ", "))
	}
	return err
}

// tightenRules closes the ports that were open before the run, unless a service still needs them.
func (r *Role) tightenRules(ctx context.Context, t *runner.Target) error {
	ruleset, _, err := r.buildRuleset(ctx, t.Observer)
	if err != nil {
		return err
	}
	needed, err := ruleset.stillNeeded(ctx, t.Observer)
	if err != nil {
		return err
	}
	return t.Ensure(ctx, loadStep{ruleset: ruleset, keep: needed, target: t})
}

// Validate reports invalid settings.
func (r *Role) Validate(v *runner.View) {
	if r.Enabled == nil && (len(r.Allow) > 0 || len(r.SSHNetworks) > 0) {
		v.Problem("enabled", "is missing, so the other firewall options have no effect: set `enabled: true`")
	}
	for i, o := range r.Allow {
		key := fmt.Sprintf("allow[%d]", i)
		if o.Port < 1 || o.Port > 65535 {
			v.Problem(key+".port", "%d is not a port: use a number between 1 and 65535", o.Port)
		}
		if o.Protocol != "" && o.Protocol != "tcp" && o.Protocol != "udp" {
			v.Problem(key+".protocol", "%q is not a supported protocol: use \"tcp\" or \"udp\"", o.Protocol)
		}
		if len(o.Networks) == 0 {
			v.Problem(key+".networks", "lists no networks that may reach port %d: set networks: [10.0.0.0/16], or [0.0.0.0/0, "+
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
			v.Problem(fmt.Sprintf("%s[%d]", key, i), "%s is an IPv4 network in IPv6 notation: use IPv4 notation, "+
				"as in 10.0.0.0/16", network)
		case network != network.Masked():
			v.Problem(fmt.Sprintf("%s[%d]", key, i), "%s has host bits set: use %s, or %s/%d for that host alone",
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

// removeFirewall removes what an earlier run installed. Stopping the service deletes the table.
func removeFirewall(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx,
		// Otherwise the rollback timer would restore rules later.
		modules.Func{Name: "no unconfirmed rules", Find: func(ctx context.Context, r modules.Reader) (*modules.Change,
			error) {
			timer, err := r.Unit(ctx, rollbackUnit+".timer")
			if err != nil || !timer.Running() {
				return nil, err
			}
			return &modules.Change{
				Label:   modules.Verb("roll back").Of("unconfirmed firewall rules").Because("an earlier run was killed"),
				Summary: "a run was killed", Apply: rollBackLeftover,
			}, nil
		}},
		modules.Service{Name: unit, Stopped: true, Disabled: true},
		modules.Func{Name: "no pgrun firewall",
			Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
				now, err := listTable(ctx, r)
				if err != nil || now == "" {
					return nil, err
				}
				return &modules.Change{
					Label:   modules.VerbRemove.Of("pgrun's firewall rules"),
					Summary: "rules in effect",
					Apply:   func(ctx context.Context, h modules.Host) error { return loadRules(ctx, h, deleteTable) },
				}, nil
			}},
		modules.File{Path: unitPath, Absent: true},
		modules.File{Path: rulesPath, Absent: true},
	)
}
