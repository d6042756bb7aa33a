package runner

import (
	"context"
	"errors"
	"slices"
	"time"
)

// A role that claims Holds has these actions. A host whose role claims AsksToHold can ask the
// controller for them while it interrupts the leader.
const (
	// ActionHold makes clients wait.
	ActionHold = "hold"
	// ActionRelease lets them go on.
	ActionRelease = "release"
)

// HoldLimit is how long clients wait at most. The host that holds them then lets them go on by
// itself, whatever has died meanwhile.
const HoldLimit = 30 * time.Second

// ErrNobodyHolds is the error of Target.Hold where the run is controlled from the host
// itself (--local), and other hosts cannot be asked.
var ErrNobodyHolds = errors.New("with --local no other host can be asked")

// Hold makes the clients of the cluster's poolers wait until release is called, so that
// they see no error while the leader is away. It is called only by a step's change. After
// an error clients may not wait; the change can be made all the same.
func (t *Target) Hold(ctx context.Context) (release func(context.Context) error, err error) {
	if !slices.ContainsFunc(t.Peers(), Peer.Holds) {
		return func(context.Context) error { return nil }, nil
	}
	return func(ctx context.Context) error { return t.engine.Hold(ctx, ActionRelease) }, t.engine.Hold(ctx, ActionHold)
}

// Holds reports whether a service of the host can hold clients.
func (p Peer) Holds() bool {
	return slices.ContainsFunc(p.Claims, func(c Claims) bool { return c.Holds })
}

// ActionStrike kills a service of its host, as a crash would. The host starts it again by
// itself. Only a step with MayStrike asks for it.
const ActionStrike = "strike"

// Strike has another host of the cluster carry out ActionStrike: of those on which it is due,
// the first by rank. It is called only by a step's change. The error says why nothing was
// killed.
func (t *Target) Strike(ctx context.Context) error { return t.engine.Hold(ctx, ActionStrike) }

// ErrNobodyOutside is the error of Target.Reach where the run is controlled from the host
// itself (--local), so that nobody can tell whether others still reach it.
var ErrNobodyOutside = errors.New("this run is controlled from the host itself")

// Reach asks the controller to connect to this host anew, and returns nil when it could.
// The connection over which the host asks proves nothing: a firewall lets go on what has
// begun. It is called only by a step's change.
func (t *Target) Reach(ctx context.Context) error { return t.engine.Reach(ctx) }

// Conducting is an Engine that has what steps of procedures need.
type Conducting interface {
	EndRun()
	Offer(files []string)
	Fetch(ctx context.Context, host string, number int) ([]byte, error)
}

// ErrNoRelay is the error of Target.Fetch where no other host can be asked.
var ErrNoRelay = errors.New("this run relays nothing between hosts")

// MostRelayed is the size in bytes of a file that Target.Offer takes.
const MostRelayed = 4 << 20

// EndRun leaves out the plays after this one, without a failure. It is for a step with the scope OneCluster
// or BothSides.
func (t *Target) EndRun() {
	if engine, can := t.engine.(Conducting); can {
		engine.EndRun()
	}
}

// Offer lets the other hosts of the cluster fetch these files of this host, for the rest of the run.
func (t *Target) Offer(files []string) {
	if engine, can := t.engine.(Conducting); can {
		engine.Offer(files)
	}
}

// Fetch returns a file that another host has offered, by its place in the offer. It goes through the controller, so
// hosts need no way to each other. It is called only by a step's change.
func (t *Target) Fetch(ctx context.Context, host string, number int) ([]byte, error) {
	if engine, can := t.engine.(Conducting); can {
		return engine.Fetch(ctx, host, number)
	}
	return nil, ErrNoRelay
}
