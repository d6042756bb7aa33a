package platform

import (
	"context"
	"errors"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

// EndsForAll is the hint shown when a Unanimous action refuses in the middle of site.yml.
const EndsForAll = "the run ends here for all its hosts: if the inventory has other clusters, run site.yml for " +
	"them with --limit"

// ArchiveTaken is the exit code of [Archive.Vacant] for an archive that belongs to another cluster.
const ArchiveTaken = 6

// Rebooter is a role with rolling actions that may reboot their host. Such an action schedules the reboot and calls
// runner.Target.Again. The controller then reconnects, runs the role's ActionRebooted, and waits until the cluster is
// healthy.
// It takes one cluster after the other, and refuses to reboot its own machine.
type Rebooter interface {
	// CanReboot must not depend on the role's section.
	CanReboot(action string) bool
	// MaxDowntime is how long the controller waits for the host.
	MaxDowntime() time.Duration
}

const (
	// ActionRebooted finishes a reboot. Its Early fails until the host has a new boot ID. In a play of its own, it is due
	// on the hosts that an unfinished run has worked on.
	ActionRebooted = "rebooted"
	// ActionIdle refuses while work is running that the reboot of any host of the cluster could break, such as a backup.
	ActionIdle = string(queries.Idle)
	// ActionAwaitIdle waits for that work.
	ActionAwaitIdle = "await-idle"
	// ActionStartable checks whether a role's services would start. The worker adds the findings of its Show to the role's
	// status, and calls its Early before work that restarts them.
	ActionStartable = "startable"
)

// A role that sets Claims.Holds must have these actions. A host whose role sets Claims.AsksToHold can ask the
// controller to run them while that host interrupts the leader.
const (
	// ActionHold pauses clients.
	ActionHold = "hold"
	// ActionRelease resumes them.
	ActionRelease = "release"
)

// HoldLimit is the maximum time that clients are paused. When it expires, the pooler's host resumes them automatically,
// even if the controller or the requesting host has died.
const HoldLimit = 30 * time.Second

// ErrNobodyHolds is returned by Target.Hold with --local, where no other host is reachable.
var ErrNobodyHolds = errors.New("with --local no other host can be contacted")

// ActionCheckName refuses the name of the host that a run removes. It is due where that name is unknown, and runs only
// if no host of any cluster knows it.
const ActionCheckName = "check-name"

// NamesUnrecorded is why ActionCheckName is due on a host that has no record of former hosts. It does not run if that
// holds for a whole cluster, as with a dynamic inventory: there a removed host cannot be told from a typo.
const NamesUnrecorded = "no names are recorded"

// ActionLeave takes the host that a run removes out of the group of the action's role.
const ActionLeave = "leave"

// ActionStrike kills a service on its host to simulate a crash. The host restarts the service by itself. Only a step
// with MayStrike may request it.
const ActionStrike = "strike"

// ErrNobodyOutside is returned by Target.Reach with --local, where reachability from outside cannot be tested.
var ErrNobodyOutside = errors.New("this run is controlled from the host itself")

// ErrNoRelay is returned by Target.Fetch when no other host can be contacted.
var ErrNoRelay = errors.New("this run cannot relay files between hosts")

// MostRelayed is the maximum size in bytes of a file passed to Target.Offer.
const MostRelayed = 4 << 20

// Objecting returns the action that answers a query with a gate's refusal. Any other error leaves the answer unknown.
// In a playbook the action is that gate.
func Objecting(q consult.Query[*advice.Problem], gate func(context.Context, *runner.Observer) error) runner.Action {
	action := runner.Answering(q, func(ctx context.Context, o *runner.Observer) (*advice.Problem, error) {
		err := gate(ctx, o)
		if runner.IsRefused(err) {
			return advice.From(err), nil
		}
		return nil, err
	})
	action.Do = func(ctx context.Context, t *runner.Target) error { return gate(ctx, t.Observer) }
	return action
}
