// Package platform is what single built-in roles provide to the engine, such as the maintenance lock and the CA, and
// what their procedures may ask of it. Another role needs none of this.
package platform

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Postponer is a role whose section can postpone restarts until an operator runs them.
type Postponer interface {
	PostponesRestarts() bool
}

// TurnKeeper is the role that provides a cluster's maintenance lock. The lock is a lease that only one host of the
// cluster can hold at a time, however the run was started.
type TurnKeeper interface {
	// TakeTurn waits until this host holds the maintenance lock. rank orders the hosts that wait at the same time. The
	// returned context is canceled when the lock is found to be lost. TakeTurn is never called in check mode, and writes
	// to the cluster's store directly through h instead of using a step.
	TakeTurn(ctx context.Context, t *runner.Target, h modules.Host, what string, rank int) (held context.Context,
		turn runner.Turn, err error)
}

// JournalKeeper is the role that stores a cluster's procedure state.
type JournalKeeper interface {
	// Journal returns the procedure state, or nil if there is none. It times out within seconds. Unless quorum is set, it
	// also works while the store accepts no writes, and may then return stale data.
	Journal(ctx context.Context, o *runner.Observer, quorum bool) (*runner.Journal, error)
}

// DowntimeKeeper is the role that records a downtime. The record is on each host, because etcd stops too.
type DowntimeKeeper interface {
	// Downtime returns nil for a host that is in service.
	Downtime(ctx context.Context, r modules.Reader, cluster string) *runner.Downtime
}
