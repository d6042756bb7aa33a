package stopstart

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// DescribeClients returns the risk of destroying a cluster that has these clients, or nil if there are none. cause is
// the error of the search for them.
func DescribeClients(v *runner.View, clients []string, cause error) *advice.Problem {
	const loss = "their sessions end, and the data that they use is deleted"
	if cause != nil {
		return runner.Refusing("cannot tell whether clients are connected to %s: %w", v.Host.Name, cause).Because(loss)
	}
	if len(clients) == 0 {
		return nil
	}
	clients = slices.Compact(slices.Sorted(slices.Values(clients)))
	if len(clients) > 5 {
		clients = append(clients[:5], "and more")
	}
	return runner.Refusing("clients are connected to %s: %s", v.Host.Name, strings.Join(clients, ", ")).Because(loss).
		Next("check that %s is the cluster that you mean, stop its clients, and run this again", v.Cluster)
}

// connection is an established TCP connection.
type connection struct{ local, remote netip.AddrPort }

// minConnectionAge tells a client from a health check.
const minConnectionAge = time.Second

// findClients returns the clients of the host's poolers and balancers. PostgreSQL does not see one that is idle there.
func findClients(ctx context.Context, o *runner.Observer) (clients []string, _ error) {
	before, err := readClientConnections(ctx, o)
	if len(before) == 0 {
		return nil, err
	}
	if err := modules.Pause(ctx, minConnectionAge); err != nil {
		return nil, err
	}
	after, err := readClientConnections(ctx, o)
	for c := range after {
		if before[c] {
			clients = append(clients, fmt.Sprintf("%s on port %d", c.remote.Addr(), c.local.Port()))
		}
	}
	return clients, err
}

func readClientConnections(ctx context.Context, o *runner.Observer) (map[connection]bool, error) {
	const established = "01"
	found := map[connection]bool{}
	now, _ := checkmode.Now(o.Reader)
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		text, err := now.ReadFile(ctx, table, 64<<20)
		if errors.Is(err, fs.ErrNotExist) { // no IPv6
			continue
		}
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if len(fields) < 4 || fields[3] != established {
				continue
			}
			if c := (connection{parseSocket(fields[1]), parseSocket(fields[2])}); c.isClientOf(o.Host) {
				found[c] = true
			}
		}
	}
	return found, nil
}

func (c connection) isClientOf(host runner.Peer) bool {
	isLocal := c.remote.Addr() == c.local.Addr() || c.remote.Addr().IsLoopback()
	for _, claims := range host.Claims {
		for _, endpoint := range claims.Doors {
			isServer := endpoint.Purpose == runner.DoorServer && endpoint.Rank == 0 // which lists its sessions itself
			isFromPooler := isLocal && HasFrontPooler(host) && !claims.Holds
			if endpoint.Port == int(c.local.Port()) && !isServer && !isFromPooler {
				return true
			}
		}
	}
	return false
}

// HasFrontPooler reports whether a host has a pooler in front of its balancer.
func HasFrontPooler(host runner.Peer) bool {
	return slices.ContainsFunc(host.Claims, func(c runner.Claims) bool { return c.Holds })
}

// parseSocket reads the kernel's notation, in which an address consists of little-endian words.
func parseSocket(text string) netip.AddrPort {
	host, port, _ := strings.Cut(text, ":")
	raw, _ := hex.DecodeString(host)
	for word := range slices.Chunk(raw, 4) {
		slices.Reverse(word)
	}
	address, _ := netip.AddrFromSlice(raw)
	number, _ := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(address.Unmap(), uint16(number))
}
