package commands

import (
	"encoding/hex"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/modules"
)

// route is a default route.
type route struct {
	device  string
	gateway netip.Addr
}

// routeTable says in which columns a file of the kernel has what.
type routeTable struct {
	path                          string
	device, mask, gateway, metric int
}

// defaultRoute returns the one with the lowest metric.
func (f facts) defaultRoute(t routeTable) (best route) {
	lowest := uint64(math.MaxUint32) // that of the route which rejects all
	for line := range strings.Lines(f.read(t.path)) {
		fields := strings.Fields(line)
		if len(fields) < 10 || strings.Trim(fields[t.mask], "0") != "" {
			continue
		}
		if metric, _ := strconv.ParseUint(fields[t.metric], 16, 64); metric < lowest {
			raw, _ := hex.DecodeString(fields[t.gateway])
			if len(raw) == net.IPv4len {
				slices.Reverse(raw) // it is in the machine's order
			}
			gateway, _ := netip.AddrFromSlice(raw)
			lowest, best = metric, route{fields[t.device], gateway}
		}
	}
	return best
}

func (f facts) network() {
	machine, ok := f.call.Host.(modules.Machine)
	if !ok {
		return
	}
	devices, _ := machine.Interfaces() // none where they cannot be read
	f.push("all_ipv4_addresses")
	f.push("all_ipv6_addresses")
	for _, device := range devices {
		f.push("interfaces", value.Text(device.Name))
		// An interface must not replace another fact.
		if key := strings.NewReplacer("-", "_", ":", "_").Replace(device.Name); value.Get(f.Node, key) == nil {
			f.device(f.below(key), device)
		}
	}
	f.outward(f.below("default_ipv4"), devices, f.defaultRoute(routeTable{"/proc/net/route", 0, 7, 2, 6}))
	f.outward(f.below("default_ipv6"), devices, f.defaultRoute(routeTable{"/proc/net/ipv6_route", 9, 1, 4, 5}))
}

func (f facts) device(o object, device modules.Interface) {
	o.text("device", device.Name).set("active", value.Bool(device.Flags&net.FlagUp != 0)).link(device)
	for _, p := range device.Addresses {
		all := "all_ipv4_addresses"
		switch {
		case p.Addr().Is6():
			all = "all_ipv6_addresses"
			o.push("ipv6", newObject().address(p).Node)
		case value.Get(o.Node, "ipv4") == nil:
			o.below("ipv4").address(p)
		default:
			o.push("ipv4_secondaries", newObject().address(p).Node)
		}
		if !p.Addr().IsLoopback() {
			f.push(all, value.Text(p.Addr().String()))
		}
	}
}

// outward describes the address from which a route leaves: the first in the gateway's network, or else the first.
func (f facts) outward(o object, devices []modules.Interface, r route) {
	at := slices.IndexFunc(devices, func(d modules.Interface) bool { return d.Name == r.device })
	if at < 0 {
		return
	}
	own := slices.DeleteFunc(slices.Clone(devices[at].Addresses), func(p netip.Prefix) bool {
		return p.Addr().Is4() != r.gateway.Is4() || p.Addr().IsLinkLocalUnicast()
	})
	if len(own) == 0 {
		return
	}
	near := slices.IndexFunc(own, func(p netip.Prefix) bool { return p.Contains(r.gateway) })
	o.address(own[max(near, 0)]).text("interface", r.device).text("alias", r.device).link(devices[at])
	if !r.gateway.IsUnspecified() {
		o.text("gateway", r.gateway.String())
	}
}

func (o object) link(device modules.Interface) {
	o.known("macaddress", device.HardwareAddr.String()).number("mtu", device.MTU).text("type", "ether")
	if device.Flags&net.FlagLoopback != 0 {
		o.text("type", "loopback")
	}
}

func (o object) address(p netip.Prefix) object {
	o.text("address", p.Addr().String()).text("prefix", strconv.Itoa(p.Bits()))
	switch {
	case p.Addr().Is4():
		mask, last := net.CIDRMask(p.Bits(), 32), p.Addr().As4()
		for at := range last {
			last[at] |= ^mask[at]
		}
		return o.text("netmask", net.IP(mask).String()).text("network", p.Masked().Addr().String()).
			text("broadcast", netip.AddrFrom4(last).String())
	case p.Addr().IsLoopback():
		return o.text("scope", "host")
	case p.Addr().IsLinkLocalUnicast():
		return o.text("scope", "link")
	}
	return o.text("scope", "global")
}

func (f facts) resolver() {
	dns := f.below("dns")
	for line := range strings.Lines(f.read("/etc/resolv.conf")) {
		switch fields := strings.Fields(line); {
		case len(fields) < 2:
		case fields[0] == "nameserver":
			dns.push("nameservers", value.Text(fields[1]))
		case fields[0] == "search":
			dns.set("search", value.Texts(fields[1:]))
		case fields[0] == "domain":
			dns.text("domain", fields[1])
		}
	}
}
