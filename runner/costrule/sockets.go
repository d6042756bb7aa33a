package costrule

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/internal/host/procfs"
)

// CountSessions returns how many established TCP connections of the host match, or Unknown.
func (e *Estimate) CountSessions(ctx context.Context, isHit func(local, remote netip.AddrPort) bool) int {
	count := 0
	if err := procfs.VisitConnections(ctx, e, func(local, remote netip.AddrPort) {
		if isHit(local, remote) {
			count++
		}
	}); err != nil {
		return Unknown
	}
	return count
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
