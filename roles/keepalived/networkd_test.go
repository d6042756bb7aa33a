package keepalived_test

import (
	"strings"
	"testing"
)

func TestNetworkdKeepsTheVirtualIPs(t *testing.T) {
	const dropIn = "/etc/systemd/network/10-netplan-eth0.network.d/00-pgrun.conf"
	const managed = "ADMIN_STATE=configured\nNETWORK_FILE=/run/systemd/network/10-netplan-eth0.network\n"
	for name, c := range map[string]struct {
		state, network string
		want           bool
	}{
		"managed":              {managed, "[Network]\nDHCP=ipv4\n", true},
		"unmanaged":            {"ADMIN_STATE=unmanaged\n", "", false},
		"kept by its own file": {managed, "[Network]\nKeepConfiguration=yes\n", false},
		"critical for netplan": {managed, "[DHCP]\nCriticalConnection=true\n", false},
	} {
		h := newMachine(nil, nil)
		h.Put("/run/systemd/netif/links/2", c.state)
		h.Put("/run/systemd/network/10-netplan-eth0.network", c.network)
		h.Put("/run/systemd/netif/links/3", "NETWORK_FILE=/run/systemd/network/10-netplan-eth1.network\n")
		steps, err := newBalancers("", shared, shared).Apply(t, "lb1", "keepalived", h, false)
		if err != nil || strings.Contains(h.Content(dropIn), "KeepConfiguration=static\n") != c.want ||
			strings.Contains(steps.String(), "netplan-eth1") {
			t.Errorf("%s: %v\n%s", name, err, steps)
		}
	}
}
