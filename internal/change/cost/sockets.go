package cost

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

	"github.com/pgrun/pgrun/modules"
)

// maxSocketTable is room for about 400,000 sockets.
const maxSocketTable = 64 << 20

// CountSessions returns how many established TCP connections of the host match, or Unknown.
func (e *Estimate) CountSessions(ctx context.Context, isHit func(local, remote netip.AddrPort) bool) int {
	count := 0
	if err := VisitConnections(ctx, e, func(local, remote netip.AddrPort) {
		if isHit(local, remote) {
			count++
		}
	}); err != nil {
		return Unknown
	}
	return count
}

// VisitConnections calls visit for each established TCP connection of the host.
func VisitConnections(ctx context.Context, r modules.Reader, visit func(local, remote netip.AddrPort)) error {
	const local, remote, state, established = 1, 2, 3, "01"
	for _, path := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		table, err := r.ReadFile(ctx, path, maxSocketTable)
		if errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6
			continue
		}
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(table)) {
			f := strings.Fields(line)
			if len(f) > state && f[state] == established {
				visit(parseSocket(f[local]), parseSocket(f[remote]))
			}
		}
	}
	return nil
}

// parseSocket reads an address of the kernel's table, which has little-endian words. What is malformed matches nothing.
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

// AddClosedPort records that clients lose a port.
func (e *Estimate) AddClosedPort(ctx context.Context, key string, port int, isForWrites bool) {
	e.Add(Item{
		Key: key, Text: fmt.Sprintf("cuts off the clients of port %d (%s)", port, Sessions), IsEndless: isForWrites,
		Sessions: e.CountSessions(ctx, func(local, _ netip.AddrPort) bool { return int(local.Port()) == port }),
	})
}

// AddRemovedVirtualIPs records that clients lose those of the present virtual IPs that the host no longer claims.
func (e *Estimate) AddRemovedVirtualIPs(ctx context.Context, key string, present []netip.Addr) {
	var wanted []netip.Addr
	for _, claims := range e.Host.Claims {
		wanted = append(wanted, claims.Shared...)
	}
	for _, address := range present {
		if slices.Contains(wanted, address) {
			continue
		}
		e.Add(Item{
			Key: key, Text: fmt.Sprintf("cuts off the clients of %s (%s)", address, Sessions), IsEndless: true,
			Sessions: e.CountSessions(ctx, func(local, _ netip.AddrPort) bool { return local.Addr() == address }),
		})
	}
}
