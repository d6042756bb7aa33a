package config

import (
	"fmt"
	"net/netip"
)

// VirtualIP is a virtual IP as written in a section.
type VirtualIP struct{ netip.Addr }

// UnmarshalText parses an IP address such as 10.0.0.20. It accepts but ignores a prefix length, as in keepalived's
// 10.0.0.20/24.
func (a *VirtualIP) UnmarshalText(text []byte) error {
	prefix, err := netip.ParsePrefix(string(text))
	if err == nil && !prefix.IsSingleIP() && prefix == prefix.Masked() {
		return fmt.Errorf("%s is a network: use a single free address from that network, such as 10.0.0.20", text)
	}
	// The host already knows its network. With the prefix length, an IPv6 virtual IP could become the source address of
	// the host's own connections.
	a.Addr = prefix.Addr()
	if err != nil {
		a.Addr, err = netip.ParseAddr(string(text))
	}
	if err != nil || a.Zone() != "" {
		return fmt.Errorf("%q is not an IP address: use the form 10.0.0.20", text)
	}
	return nil
}
