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
	"github.com/pgrun/pgrun/internal/host/sysinfo"
)

// route is a default route.
type route struct {
	device  string
	gateway netip.Addr
}

// routeTable describes the columns of a routing table in /proc.
type routeTable struct {
	path                          string
	device, mask, gateway, metric int
}

// defaultRoute returns the default route with the lowest metric.
func (f facts) defaultRoute(t routeTable) (best route) {
	lowest := uint64(math.MaxUint32) // the metric of the reject-all route
	for line := range strings.Lines(f.read(t.path)) {
		fields := strings.Fields(line)
		if len(fields) < 10 || strings.Trim(fields[t.mask], "0") != "" {
			continue
		}
		if metric, _ := strconv.ParseUint(fields[t.metric], 16, 64); metric < lowest {
			raw, _ := hex.DecodeString(fields[t.gateway])
			if len(raw) == net.IPv4len {
				slices.Reverse(raw) // it is in host byte order
			}
			gateway, _ := netip.AddrFromSlice(raw)
			lowest, best = metric, route{fields[t.device], gateway}
		}
	}
	return best
}

func (f facts) gatherNetwork() {
	machine, ok := f.call.Host.(sysinfo.Machine)
	if !ok {
		return
	}
	devices, _ := machine.Interfaces() // empty on error
	f.appendTo("all_ipv4_addresses")
	f.appendTo("all_ipv6_addresses")
	for _, device := range devices {
		f.appendTo("interfaces", value.Text(device.Name))
		// An interface name must not overwrite another fact.
		if key := strings.NewReplacer("-", "_", ":", "_").Replace(device.Name); value.Get(f.Node, key) == nil {
			f.describeDevice(f.addObject(key), device)
		}
	}
	f.describeRoute(f.addObject("default_ipv4"), devices, f.defaultRoute(routeTable{"/proc/net/route", 0, 7, 2, 6}))
	f.describeRoute(f.addObject("default_ipv6"), devices, f.defaultRoute(routeTable{"/proc/net/ipv6_route", 9, 1, 4, 5}))
}

func (f facts) describeDevice(o object, device sysinfo.Interface) {
	o.setString("device", device.Name).set("active", value.Bool(device.Flags&net.FlagUp != 0)).setLink(device)
	for _, p := range device.Addresses {
		all := "all_ipv4_addresses"
		switch {
		case p.Addr().Is6():
			all = "all_ipv6_addresses"
			o.appendTo("ipv6", newObject().setAddress(p).Node)
		case value.Get(o.Node, "ipv4") == nil:
			o.addObject("ipv4").setAddress(p)
		default:
			o.appendTo("ipv4_secondaries", newObject().setAddress(p).Node)
		}
		if !p.Addr().IsLoopback() {
			f.appendTo(all, value.Text(p.Addr().String()))
		}
	}
}

// describeRoute adds the facts about a route's source address to o.
func (f facts) describeRoute(o object, devices []sysinfo.Interface, r route) {
	at := slices.IndexFunc(devices, func(d sysinfo.Interface) bool { return d.Name == r.device })
	if at < 0 {
		return
	}
	own := slices.DeleteFunc(slices.Clone(devices[at].Addresses), func(p netip.Prefix) bool {
		return p.Addr().Is4() != r.gateway.Is4() || p.Addr().IsLinkLocalUnicast()
	})
	if len(own) == 0 {
		return
	}
	// Prefer an address in the gateway's network, and fall back to the device's first address.
	near := slices.IndexFunc(own, func(p netip.Prefix) bool { return p.Contains(r.gateway) })
	o.setAddress(own[max(near, 0)]).setString("interface", r.device).setString("alias", r.device).setLink(devices[at])
	if !r.gateway.IsUnspecified() {
		o.setString("gateway", r.gateway.String())
	}
}

func (o object) setLink(device sysinfo.Interface) {
	o.setNonEmpty("macaddress", device.HardwareAddr.String()).setInt("mtu", device.MTU).setString("type", "ether")
	if device.Flags&net.FlagLoopback != 0 {
		o.setString("type", "loopback")
	}
}

func (o object) setAddress(p netip.Prefix) object {
	o.setString("address", p.Addr().String()).setString("prefix", strconv.Itoa(p.Bits()))
	switch {
	case p.Addr().Is4():
		mask, last := net.CIDRMask(p.Bits(), 32), p.Addr().As4()
		for at := range last {
			last[at] |= ^mask[at]
		}
		if o.setString("broadcast", netip.AddrFrom4(last).String()); p.Addr().IsLoopback() || p.Bits() > 30 {
			o.setString("broadcast", "")
		}
		return o.setString("netmask", net.IP(mask).String()).setString("network", p.Masked().Addr().String())
	case p.Addr().IsLoopback():
		return o.setString("scope", "host")
	case p.Addr().IsLinkLocalUnicast():
		return o.setString("scope", "link")
	}
	return o.setString("scope", "global")
}

func (f facts) gatherDNS() {
	dns := f.addObject("dns")
	for line := range strings.Lines(f.read("/etc/resolv.conf")) {
		switch fields := strings.Fields(line); {
		case len(fields) < 2:
		case fields[0] == "nameserver":
			dns.appendTo("nameservers", value.Text(fields[1]))
		case fields[0] == "search", fields[0] == "sortlist":
			dns.set(fields[0], value.Texts(fields[1:]))
		case fields[0] == "options":
			options := dns.addObject("options")
			for _, option := range fields[1:] {
				options.set(parseSetting(option, ":"))
			}
		case fields[0] == "domain":
			dns.setString("domain", fields[1])
		}
	}
}
