package lab

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/integration/docker"
)

// makeNetwork creates the lab's bridge network. An explicit subnet gives hosts static addresses, which survive a
// reconnect.
func makeNetwork(ctx context.Context, name string, subnet netip.Prefix) (netip.Prefix, error) {
	if subnet.IsValid() {
		return subnet, createBridge(ctx, name, subnet)
	}
	// Docker refuses a subnet that is in use, so trying each in turn finds a free one without a race.
	for i := range 256 {
		subnet = netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 89, byte(i), 0}), 24)
		err := createBridge(ctx, name, subnet)
		if err == nil || !strings.Contains(err.Error(), "overlaps") {
			return subnet, err
		}
	}
	return subnet, fmt.Errorf("no free subnet in 10.89.0.0/16")
}

func createBridge(ctx context.Context, name string, subnet netip.Prefix) error {
	_, err := docker.Command(ctx, "network", "create", "--subnet", subnet.String(), "--label", label+"="+name,
		"--label", ownerLabel+"="+os.Getenv(OwnerVariable),
		"--opt", "com.docker.network.driver.mtu="+strconv.Itoa(minMTU()), networkName(name))
	return err
}

func networkName(lab string) string { return "pgrun-" + lab }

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
