package haproxy

import (
	"net/netip"
	"slices"
	"time"

	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/runner"
)

// pooledBackend keeps the connections of this balancer's PgBouncer open until there is a leader.
//
// PgBouncer queues its clients while a login to the server is pending, but rejects them from the first failed login
// until one succeeds. So no connection may be closed before it reaches a server. HAProxy would do that in two cases:
// if no server is up, and if the server that it is connecting to is marked down. The template prevents both.
type pooledBackend struct {
	Sources     []netip.Addr  // PgBouncer connects from one of these
	Attempt     time.Duration // the timeout of an attempt to connect, and the pause after a refused one
	Retries     int
	Interval    time.Duration
	Fall        int           // checks from a server's last new connection to the end of its sessions
	Delay       time.Duration // by then every server has been checked
	Connections int
}

// buildPooledBackend returns nil unless this balancer has a pooler whose clients wait for a failover.
func (r *Role) buildPooledBackend(v *runner.View, checks healthChecks) *pooledBackend {
	wait := pooling.MaxWait(v)
	own, ok := r.ownAddress(v)
	if wait == 0 || !ok {
		return nil
	}
	attempt := max(250*time.Millisecond, checks.Primary.Fast/2) // HAProxy never pauses for more than a second
	return &pooledBackend{
		Sources: slices.Compact([]netip.Addr{own, v.Host.Address}),
		Attempt: attempt, Retries: int(wait / attempt),
		Interval: stateInterval, Fall: int(attempt/stateInterval) + 2, Delay: newPrimaryChoice().Delay,
		Connections: stateConnections,
	}
}
