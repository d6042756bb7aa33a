package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/internal/machine"
)

// makeNetwork creates the lab's bridge network. An explicit subnet gives hosts static addresses, which survive a
// reconnect.
func makeNetwork(ctx context.Context, name string, subnet netip.Prefix) (netip.Prefix, error) {
	if subnet.IsValid() {
		return subnet, createBridge(ctx, name, subnet)
	}
	free, err := machine.FreeSubnets()
	if err != nil {
		return subnet, err
	}
	// Docker refuses a subnet that one of its networks has, so trying each in turn finds a free one without a race.
	for _, subnet := range free {
		err := createBridge(ctx, name, subnet)
		if err == nil {
			return subnet, nil
		}
		if !strings.Contains(err.Error(), "overlap") && !strings.Contains(err.Error(), "already exists") {
			return subnet, err
		}
	}
	return subnet, errors.New("this machine has routes to all private networks that a lab would take, as a VPN may set: " +
		"see `ip route show table all`")
}

func createBridge(ctx context.Context, name string, subnet netip.Prefix) error {
	_, err := docker.Command(ctx, "network", "create", "--subnet", subnet.String(), "--label", label+"="+name,
		"--label", ownerLabel+"="+os.Getenv(OwnerVariable),
		"--opt", "com.docker.network.driver.mtu="+strconv.Itoa(minMTU()), networkName(name, subnet.Addr()))
	return err
}

// networkName includes the subnet, so that a network which Docker will not remove does not keep the name.
func networkName(lab string, address netip.Addr) string {
	return "pgrun-" + lab + "-" + netip.PrefixFrom(address, 24).Masked().Addr().String()
}

func (h *Host) network() string { return networkName(h.lab, h.Address) }

// checkForwarding connects from one host to another. Docker passes the traffic of a bridge through the machine's
// firewall, which this machine's own connections to the hosts do not show.
func (l *Lab) checkForwarding(ctx context.Context) error {
	if len(l.Hosts) < 2 {
		return nil
	}
	from, to := l.Hosts[0], l.Hosts[1]
	if _, err := from.Exec(ctx, "timeout", "10", "bash", "-c", ": </dev/tcp/$0/22", to.Address.String()); err != nil {
		return fmt.Errorf("%s cannot reach %s, although this machine reaches both: %w\n%s", from.Name, to.Name, err,
			machine.FirewallAdvice)
	}
	return nil
}

// minMTU returns the smallest MTU of the machine's interfaces. Docker would use 1500 for its bridges, even if the
// uplink supports less.
func minMTU() int {
	smallest := 1500
	interfaces, _ := net.Interfaces() // on error, use the default
	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 && i.MTU >= 1280 {
			smallest = min(smallest, i.MTU)
		}
	}
	return smallest
}

// hostAddress returns the address of the n-th host. The first ten addresses are reserved for the gateway and virtual
// IPs.
func hostAddress(subnet netip.Prefix, n int) netip.Addr {
	octets := subnet.Masked().Addr().As4()
	octets[3] += byte(11 + n)
	return netip.AddrFrom4(octets)
}
