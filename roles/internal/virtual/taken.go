package virtual

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// neighbourTimeout is how long the kernel takes to give up resolving an address that no host has.
const neighbourTimeout = 4 * time.Second

// Device returns the name of the network interface to which a virtual IP should be assigned.
func (w Wanted) Device(v *runner.View, interfaces []Interface, address netip.Addr) (string, error) {
	i := slices.IndexFunc(interfaces, func(i Interface) bool { return i.Reaches(address) })
	switch {
	case i < 0:
		return "", runner.Refusing("%s is in none of the networks of %s (%s)", address, v.Host.Name,
			formatNetworks(interfaces)).
			Because("clients could not reach the virtual IP on that host").
			Next("use an address from one of those networks in %s.virtual_ips",
				w.By.Role)
	case w.Interface == "":
		return interfaces[i].Name, nil
	case !slices.ContainsFunc(interfaces, func(i Interface) bool { return i.Name == w.Interface }):
		return "", runner.Refusing("%s has no network interface %s, "+
			"which is set in %s.interface", v.Host.Name, w.Interface, w.By.Role).
			Next("remove that option, so that %s is assigned to interface %s", address, interfaces[i].Name)
	}
	return w.Interface, nil
}

// RefuseTaken refuses virtual IPs that this host cannot use, or that another machine has. The function ours reports
// whether it was keepalived or Pacemaker that assigned an address to this host.
func (w Wanted) RefuseTaken(ctx context.Context, t *runner.Target, interfaces []Interface,
	ours func(netip.Addr) bool) error {
	if err := w.refuseOther(ctx, t); err != nil {
		return err
	}
	for _, a := range w.Addresses {
		if _, err := w.Device(t.View, interfaces, a.Addr); err != nil {
			return err
		}
		var err error
		switch own := slices.ContainsFunc(interfaces, func(i Interface) bool { return i.Has(a.Addr) }); {
		case own && !ours(a.Addr):
			err = runner.Refusing("%s is already an address of %s, but was not assigned by %s", a.Addr, t.Host.Name, w.By.Role).
				Next("use a different address in %s.virtual_ips, or remove this address from that host", w.By.Role)
		case slices.ContainsFunc(interfaces, func(i Interface) bool { return i.Broadcasts(a.Addr) }):
			err = runner.Refusing("%s is the network or broadcast address of a network of %s", a.Addr, t.Host.Name).
				Next("use a free address from that network in %s.virtual_ips", w.By.Role)
		case !own:
			err = w.refuseTaken(ctx, t, interfaces, a.Addr)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// refuseOther refuses to set up keepalived while Pacemaker still manages virtual IPs on this host, and vice versa.
func (w Wanted) refuseOther(ctx context.Context, t *runner.Target) error {
	for _, m := range allMovers() {
		runs, err := m.isRunning(ctx, t)
		if err != nil {
			return err
		}
		if runs && m.Role != w.By.Role {
			return runner.Refusing("%s still runs on %s and manages virtual IPs, which would conflict with %s", m.Role,
				t.Host.Name, w.By.Role).
				Next("on all balancers, run `sudo systemctl disable --now %s`", m.Role).
				Next("then run pgrun again (the virtual IPs are unreachable between these two steps)")
		}
	}
	return nil
}

// RefuseFormer fails if a balancer is still running but is no longer in the inventory. The "known" argument lists the
// previously configured balancers. The error tells the operator to disable the given systemd units.
func RefuseFormer(ctx context.Context, t *runner.Target, known []netip.Addr, units string) error {
	published, _ := Of(t.Host)
	for _, address := range known {
		if slices.ContainsFunc(t.Group("balancers"), func(p runner.Peer) bool { return p.Address == address }) {
			continue
		}
		if published.Serves(ctx, t, address) {
			return runner.Refusing("a balancer at %s still runs, but the inventory has no balancer at that address", address).
				Because("that balancer would take %s too", published).Next("correct the address in the inventory").
				Next("or, to retire that balancer, add it back, and run `pgrun remove-node.yml -e host=NAME`").
				Next("or, if the balancer has left, first run `sudo systemctl disable --now %s haproxy` on %s", units, address)
		}
	}
	return nil
}

// refuseTaken refuses an address that is in use by a machine other than a balancer.
func (w Wanted) refuseTaken(ctx context.Context, t *runner.Target, interfaces []Interface, address netip.Addr) error {
	if !slices.ContainsFunc(interfaces, func(i Interface) bool { return i.Has(t.Host.Address) && i.Reaches(address) }) {
		return nil // cannot check: the balancers' MAC addresses in that network are unknown
	}
	owner, err := w.lookupMAC(ctx, t, address)
	if err != nil || owner == "" {
		return err
	}
	for _, p := range Others(t.View) {
		if mac, err := w.lookupMAC(ctx, t, p.Address); err != nil || mac == owner {
			return err
		}
	}
	return runner.Refusing("%s is taken", address).Because("a machine that is not a balancer has it (%s)", owner).
		Next("use a free address in %s.virtual_ips, or remove the conflicting address from that machine", w.By.Role)
}

// lookupMAC returns the MAC address of the machine that has an address, or "" if there is none.
func (w Wanted) lookupMAC(ctx context.Context, r modules.Reader, address netip.Addr) (string, error) {
	// The connection attempt makes the kernel resolve the address, whether or not it succeeds. A balancer's firewall
	// allows this port.
	request := statsRequest(address, w.Page)
	request.Deadline = neighbourTimeout
	_, _ = r.Get(ctx, request)
	result, err := r.Query(ctx, modules.Command{Argv: []string{"ip", "-json", "neigh", "show", "to", address.String()}})
	if err != nil {
		return "", fmt.Errorf("cannot look up the MAC address of %s: %w", address, err)
	}
	var neighbours []struct {
		MAC string `json:"lladdr"`
	}
	if text := strings.TrimSpace(string(result.Stdout)); text == "" {
		return "", nil
	}
	if err := json.Unmarshal(result.Stdout, &neighbours); err != nil {
		return "", fmt.Errorf("cannot look up the MAC address of %s: %w", address, err)
	}
	for _, n := range neighbours {
		if n.MAC != "" {
			return n.MAC, nil
		}
	}
	return "", nil
}
