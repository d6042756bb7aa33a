package logins

import (
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/runner"
)

// InsideHosts returns the cluster's members and load balancers.
func InsideHosts(v *runner.View) []runner.Peer {
	return slices.DeleteFunc(v.Peers(), func(p runner.Peer) bool { return !p.In("postgres") && !p.In("balancers") })
}

// HostPrefix returns the CIDR that contains only the host's address.
func HostPrefix(p runner.Peer) string {
	return netip.PrefixFrom(p.Address, p.Address.BitLen()).String()
}
