package machine

import (
	"net/netip"
	"os"
	"slices"
	"strings"
)

// FirewallAdvice is what to do where containers reach neither each other nor a mirror.
const FirewallAdvice = "A firewall of this machine may drop forwarded packets: `sudo nft list chains` shows " +
	"the chains with `hook forward`. For Debian's /etc/nftables.conf, this lets Docker's networks pass: " +
	"`sudo nft 'insert rule inet filter forward iifname docker0 accept; " +
	"insert rule inet filter forward iifname \"br-*\" accept; " +
	"insert rule inet filter forward ct state established,related accept'`"

// FreeSubnets returns the private /24 networks to which this machine has no route of their own, in the order in which
// labs take them. Docker would accept the network of a VPN, and cut the machine off from it.
func FreeSubnets() ([]netip.Prefix, error) {
	// Unlike /proc/net/route, this file has all routing tables. VPNs tend to use their own.
	trie, err := os.ReadFile("/proc/net/fib_trie")
	if err != nil {
		return nil, err
	}
	return listSubnetsBeside(parseRoutes(string(trie))), nil
}

// parseRoutes reads the kernel's trie, in which a line "|-- ADDRESS" is followed by a line "/BITS …" for each route.
func parseRoutes(trie string) (routes []netip.Prefix) {
	address := ""
	for line := range strings.Lines(trie) {
		fields := strings.Fields(line)
		if len(fields) < 2 {
			continue
		}
		if fields[0] == "|--" {
			address = fields[1]
		} else if route, err := netip.ParsePrefix(address + fields[0]); err == nil {
			routes = append(routes, route)
		}
	}
	return routes
}

func listSubnetsBeside(routes []netip.Prefix) (free []netip.Prefix) {
	// A route shorter than any private network is a default route, or a VPN's half of one.
	routes = slices.DeleteFunc(routes, func(route netip.Prefix) bool { return route.Bits() < 8 })
	// None is a default of Podman (10.88, 10.89), libvirt or Kubernetes.
	for _, text := range []string{"10.213.0.0/16", "172.29.0.0/16", "192.168.224.0/19"} {
		pool := netip.MustParsePrefix(text)
		octets := pool.Addr().As4()
		for range 1 << (24 - pool.Bits()) {
			if subnet := netip.PrefixFrom(netip.AddrFrom4(octets), 24); !slices.ContainsFunc(routes, subnet.Overlaps) {
				free = append(free, subnet)
			}
			octets[2]++
		}
	}
	return free
}
