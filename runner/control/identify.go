package control

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/user"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/run/placement"
	"github.com/pgrun/pgrun/inventory"
)

// identifyLocalHost returns the inventory name of this machine. It uses --as if given, and otherwise searches the
// inventory by IP address and then by hostname.
func identifyLocalHost(inv *inventory.Inventory, owner placement.Key, as string) (string, error) {
	if as != "" {
		if inv.Host(as) == nil {
			return "", fmt.Errorf("--as %s: the inventory has no such host", as)
		}
		return as, nil
	}
	mine := localAddresses()
	// This never finds a host with cluster.guest_of, which has no address of its own. Such a host needs --as.
	found := hostsWithAddress(inv, owner, mine)
	hostname, _ := os.Hostname()
	short, _, _ := strings.Cut(hostname, ".")
	if len(found) == 0 {
		for _, host := range inv.Hosts {
			if host.Name == hostname || host.Name == short {
				found = append(found, host.Name)
			}
		}
	}
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return "", fmt.Errorf("no host in the inventory matches this machine's addresses (%v) or hostname (%s): name the "+
			"host with --as HOST", mine, hostname)
	default:
		return "", fmt.Errorf("this machine could be %s: name the host with --as HOST", strings.Join(found, " or "))
	}
}

// hostsWithAddress returns the hosts that have one of the addresses, except hosts with cluster.guest_of.
func hostsWithAddress(inv *inventory.Inventory, owner placement.Key, mine []netip.Addr) []string {
	var found []string
	for _, host := range inv.Hosts {
		if owner.Of(host) == "" &&
			slices.Contains(mine, inv.ClusterAddress(host, &config.Problems{})) { // problems are reported later
			found = append(found, host.Name)
		}
	}
	return found
}

func localAddresses() []netip.Addr {
	var found []netip.Addr
	list, _ := net.InterfaceAddrs()
	for _, a := range list {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil && !prefix.Addr().IsLoopback() && !prefix.Addr().IsLinkLocalUnicast() {
			found = append(found, prefix.Addr())
		}
	}
	return found
}

// currentOperator returns user@hostname for this process.
func currentOperator() string {
	name := "unknown"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	hostname, _ := os.Hostname()
	return name + "@" + hostname
}

// lockOwner returns a description of this run. Other runs show it when they find a host locked.
func lockOwner(operator, playbook string) string {
	return fmt.Sprintf("%s, pgrun %s, process %d, since %s", operator, playbook, os.Getpid(), time.Now().Format(time.DateTime))
}
