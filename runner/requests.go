package runner

import (
	"context"
	"slices"
)

// Hold pauses the clients of the cluster's poolers until release is called, so that they see no errors while the leader
// is down. Call it only while applying a change. An error is not fatal: the caller may proceed without the pause.
func (t *Target) Hold(ctx context.Context) (release func(context.Context) error, err error) {
	if !slices.ContainsFunc(t.Peers(), Peer.Holds) {
		return func(context.Context) error { return nil }, nil
	}
	return t.engine.Release, t.engine.Hold(ctx)
}

// Holds reports whether a service on the host can pause clients.
func (p Peer) Holds() bool {
	return slices.ContainsFunc(p.Claims, func(c Claims) bool { return c.Holds })
}

// Strike simulates a crash by killing a service on another host of the cluster. Of the hosts that qualify for
// ActionStrike, it picks the one with the lowest rank. It returns an error if nothing was killed. Call it only while
// applying a change.
func (t *Target) Strike(ctx context.Context) error { return t.engine.Strike(ctx) }

// Reach tests whether the controller can open a new connection to this host. The existing connection is no proof of
// that, because firewalls let established connections through. Call it only while applying a change.
func (t *Target) Reach(ctx context.Context) error { return t.engine.Reach(ctx) }

// EndRun ends the run successfully after the current play. Only steps with the scope OneCluster or BothSides may call
// it.
func (t *Target) EndRun() { t.engine.EndRun() }

// Offer makes the given local files available to the cluster's other hosts for the rest of the run. See Fetch.
func (t *Target) Offer(files []string) { t.engine.Offer(files) }

// Fetch returns a file from another host. number is the file's index in the list that the host passed to Offer. The
// controller relays the file, so the hosts need no direct connection. Call it only while applying a change.
// A host's own file takes the same way, which lets a rehearsal time it.
func (t *Target) Fetch(ctx context.Context, host string, number int) ([]byte, error) {
	return t.engine.Fetch(ctx, host, number)
}
