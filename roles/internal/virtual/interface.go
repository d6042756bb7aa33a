package virtual

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Interface is a network interface of a host.
type Interface struct {
	Name     string
	Networks []netip.Prefix // the host's addresses, each with its prefix length
	index    int
}

// Interfaces returns the host's network interfaces with their current addresses.
func Interfaces(ctx context.Context, r modules.Reader) ([]Interface, error) {
	result, err := r.Query(ctx, modules.Command{Argv: []string{"ip", "-json", "address"}, Recall: true})
	if err != nil {
		return nil, fmt.Errorf("cannot list the addresses of the host: %w", err)
	}
	var list []struct {
		Name      string `json:"ifname"`
		Index     int    `json:"ifindex"`
		Addresses []struct {
			Local  netip.Addr `json:"local"`
			Length int        `json:"prefixlen"`
		} `json:"addr_info"`
	}
	if err := json.Unmarshal(result.Stdout, &list); err != nil {
		return nil, fmt.Errorf("cannot list the addresses of the host: %w", err)
	}
	interfaces := make([]Interface, len(list))
	for i, one := range list {
		interfaces[i].Name, interfaces[i].index = one.Name, one.Index
		for _, a := range one.Addresses {
			interfaces[i].Networks = append(interfaces[i].Networks, netip.PrefixFrom(a.Local, a.Length))
		}
	}
	return interfaces, nil
}

// Has reports whether the interface has an address.
func (i Interface) Has(address netip.Addr) bool {
	return slices.ContainsFunc(i.Networks, func(n netip.Prefix) bool { return n.Addr() == address })
}

// Reaches reports whether an address is in one of the interface's networks. If the address is itself assigned to the
// interface, that assignment is ignored.
func (i Interface) Reaches(address netip.Addr) bool {
	return slices.ContainsFunc(i.Networks, func(n netip.Prefix) bool { return n.Addr() != address && n.Contains(address) })
}

// Broadcasts reports whether an address is the network or broadcast address of one of the interface's IPv4 networks.
func (i Interface) Broadcasts(address netip.Addr) bool {
	return slices.ContainsFunc(i.Networks, func(n netip.Prefix) bool {
		return address.Is4() && n.Contains(address) && n.Bits() < 31 &&
			(address == n.Masked().Addr() || !n.Contains(address.Next()))
	})
}

// formatNetworks lists the host's networks, except loopback and link-local ones.
func formatNetworks(interfaces []Interface) string {
	var list []string
	for _, i := range interfaces {
		for _, n := range i.Networks {
			if !n.Addr().IsLoopback() && !n.Addr().IsLinkLocalUnicast() {
				list = append(list, n.Masked().String())
			}
		}
	}
	return strings.Join(list, ", ")
}

// Wanted holds the virtual IPs that a role's section requests, and the related HAProxy settings.
type Wanted struct {
	By        Mover
	Addresses []config.VirtualIP
	Interface string   // "" selects the interface whose network contains the address
	Bind      []string // where HAProxy listens
	Page      int      // the port of HAProxy's statistics page
}

// Told returns the virtual IP settings that the keepalived or pacemaker role publishes to other roles and hosts.
func (w Wanted) Told() Told {
	published := Told{By: w.By.Role, Interface: w.Interface, Page: w.Page}
	for _, a := range w.Addresses {
		published.Addresses = append(published.Addresses, a.Addr)
	}
	return published
}

// Kernel enables ip_nonlocal_bind, so that HAProxy can bind a virtual IP that another balancer currently holds. This is
// not needed if HAProxy listens on all addresses.
func (w Wanted) Kernel() modules.Module {
	values := map[string]string{}
	for _, bind := range w.Bind {
		address, err := netip.ParseAddr(bind)
		if err != nil || !slices.ContainsFunc(w.Addresses, func(a config.VirtualIP) bool { return a.Addr == address }) {
			continue
		}
		if address.Is4() {
			values["net.ipv4.ip_nonlocal_bind"] = "1"
		} else {
			values["net.ipv6.ip_nonlocal_bind"] = "1"
		}
	}
	name := "90-pgrun-" + w.By.Role
	if len(values) == 0 {
		return modules.File{Path: "/etc/sysctl.d/" + name + ".conf", Absent: true}
	}
	return modules.Sysctl{Name: name, Values: values}
}

var interfaceName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.@-]{0,14}$`)

// ValidateInterface reports an invalid interface name.
func (w Wanted) ValidateInterface(v *runner.View) {
	if w.Interface != "" && !interfaceName.MatchString(w.Interface) {
		v.Problem("interface", "%q is not the name of a network interface: `ip address` lists them, like eth0", w.Interface)
	}
}

// Validate reports virtual IPs that are unusable, or that differ between the balancers.
func (w Wanted) Validate(v *runner.View) {
	seen := map[netip.Addr]bool{}
	for i, a := range w.Addresses {
		key, address := fmt.Sprintf("virtual_ips[%d]", i), a.Addr
		if seen[address] {
			v.Problem(key, "%s is listed twice", address)
		}
		seen[address] = true
		if address.IsUnspecified() || address.IsLoopback() || address.IsMulticast() {
			v.Problem(key, "%s is not an address that clients could reach: use a free address in the balancers' network", a)
		}
		for _, p := range v.Peers() {
			if p.Address == address {
				v.Problem(key, "%s is the address of %s itself: use an address that no host has", address, p.Name)
			}
		}
		if !w.isBound(address) {
			v.Problem(key, "HAProxy does not listen on %s: add it to haproxy.bind, after the host's own address", address)
		}
	}
	w.validateOthers(v)
}

// isBound reports whether HAProxy listens on an address.
func (w Wanted) isBound(address netip.Addr) bool {
	return slices.ContainsFunc(w.Bind, func(bind string) bool {
		known, err := netip.ParseAddr(bind)
		return bind == "*" || err == nil && (known == address || known == netip.IPv6Unspecified() && address.Is6())
	})
}

// validateOthers compares the addresses with those of the other balancers, once per pair.
func (w Wanted) validateOthers(v *runner.View) {
	mine := w.Told()
	before := true
	for _, p := range v.Group("balancers") {
		other, has := Of(p)
		before = before && p.Name != v.Host.Name
		switch {
		case !has:
			v.Problem("virtual_ips",
				"%s is not configured with the virtual IPs %s, which all balancers must share: "+
					"set them in the vars of the group balancers", p.Name, mine)
		case !before:
		case other.By != mine.By:
			v.Problem("virtual_ips", "%s manages the virtual IPs on %s, but %s manages them on %s: choose one for all balancers",
				other.By, p.Name, mine.By, v.Host.Name)
		case !slices.Equal(other.Addresses, mine.Addresses):
			v.Problem("virtual_ips", "%s has %s, but %s has %s: set the virtual IPs once, in the vars of the group balancers",
				v.Host.Name, mine, p.Name, other)
		}
	}
}
