package runner

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Role is a section of the inventory that can bring its own host to the state
// that the section describes. The struct is the section: its fields are the
// keys, New fills in the defaults. A role touches only its own host.
type Role interface {
	// Validate reports problems of the section; it sees no machine. It is
	// called on the controller for every host before any is contacted.
	Validate(v *View)
	// Apply brings the host to the state that the section describes. It never
	// restarts a running service that others depend on: that is an Action.
	Apply(ctx context.Context, t *Target) error
}

// Optional is a role that a host of its group may do without: nothing of it runs there,
// and nobody sees it in the plays.
type Optional interface {
	Wanted(v *View) bool
}

// Base is a role without a group that built-in playbooks run although the inventory has no section
// for it, as they run preflight and os. They leave out any other such role: a program's own role
// must not change every host unasked.
type Base interface {
	BaseRole()
}

// Wants reports whether a host has anything for a role to do.
func Wants(role Role, v *View) bool {
	optional, ok := role.(Optional)
	return !v.barred && (!ok || optional.Wanted(v))
}

// WantsAction reports whether a host has anything for an action of a role to do. "" stands
// for the role's Apply.
func WantsAction(role Role, name string, v *View) bool {
	if !Wants(role, v) {
		return false
	}
	action, _ := ActionOf(role, name)
	return action.Wanted == nil || action.Wanted(v)
}

// Publisher is a role that tells the roles of other hosts something. What it
// returns is marshalled as JSON; nil publishes nothing. No Secret may be in it.
type Publisher interface {
	Publish(v *View) any
}

// Actor is a role with actions.
type Actor interface {
	Actions() []Action
}

// ActionOf returns an action of a role, and whether the role has it.
func ActionOf(role Role, name string) (Action, bool) {
	if actor, ok := role.(Actor); ok {
		for _, action := range actor.Actions() {
			if action.Name == name {
				return action, true
			}
		}
	}
	return Action{}, false
}

// Action is what a role does on demand, in a play of its own.
type Action struct {
	Name string
	// Wanted, if set, reports whether the host has anything for the action to do. Nobody
	// sees the action where it is not wanted.
	Wanted func(v *View) bool
	// OneByOne lets one host of the cluster act at a time, whatever the
	// playbook says.
	OneByOne bool
	// Once ends the play after one host has acted, for an action that would make
	// itself due on the next host: a switchover.
	Once bool
	// Unanimous ends the run for all hosts when one of them fails or refuses. It
	// is for checks that must pass everywhere before anything is changed. A host
	// that cannot be reached does not count.
	Unanimous bool
	// Due returns why the action is needed on this host, or "" when it is not. An
	// action without Due is always needed.
	Due func(ctx context.Context, o *Observer) (why string, err error)
	// Rank orders the hosts, lowest first, so that the leader can come last. Nil
	// is 0 for all.
	Rank func(ctx context.Context, o *Observer) (int, error)
	// Gate must pass immediately before Do, and within Settle after it.
	Gate func(ctx context.Context, o *Observer) error
	// Early must pass on every host on which the action is due, before the first
	// of them acts. A gate that refuses halfway would leave some hosts changed and
	// others not.
	Early func(ctx context.Context, o *Observer) error
	// Before, if set, replaces Gate before Do. Check mode warns of what Early and
	// Before would refuse.
	Before func(ctx context.Context, o *Observer) error
	// Restarts marks an action that restarts a service because of changes made
	// earlier in the same playbook. --no-restart postpones it.
	Restarts bool
	// Proof marks an action that tries out what all hosts have set up together.
	// It is left out in check mode, with --local, where the state of the other
	// hosts is not known, and after a host has failed.
	Proof bool
	// Alike returns values that must be the same on all hosts of the cluster in
	// this play, such as the version that would be installed. If they differ, the
	// run is refused before the first host acts. With --local there is nothing to
	// compare with.
	Alike func(ctx context.Context, o *Observer) (map[string]string, error)
	// Deprecated: declare a Procedure with the scope AllHosts.
	Together bool
	// Deprecated: declare a Procedure with the scope OnWatchers.
	Watchers bool
	// Deprecated: declare a Procedure with the scope SharedMachines.
	Shared bool
	// Deprecated: declare a Procedure with the scope OneCluster.
	Single bool
	// Deprecated: declare a Procedure with the scope MaySign.
	Signs bool
	// Deprecated: declare a Procedure with the scope MayStrike.
	Strikes bool
	// Needs, if set, reports what the section lacks for this action. It sees no machine,
	// and is called for every host of the play before any is contacted.
	Needs func(v *View)
	// Takes are the variables of -e that the action reads in Observer.Given.
	Takes []Variable
	// Settle is how long Gate may take to pass after Do; 0 is 2 minutes.
	Settle time.Duration
	Do     func(ctx context.Context, t *Target) error
	// Show is set in place of Do by an action that only looks. What it cannot see is a
	// fault of its status; an error is one more.
	// It knows no secrets: whoever looks may not have them.
	Show func(ctx context.Context, o *Observer) (Status, error)
	// SameVersion marks a status whose FactVersion must be the same on all hosts of a cluster: they
	// speak only with their own version.
	SameVersion bool
}

// Variable is a variable that the operator gives an action: -e to=db2. An
// optional one counts only where the playbook's entry names it below `with`, so
// that a variable meant for one playbook (force) has no effect in another.
type Variable struct {
	Name     string
	What     string // its meaning, for a message: "the host to remove"
	Required bool
	// Consent marks the variable that Consent() returns. A playbook need not name it in `with`.
	Consent bool
	// Unless names a variable with which the run needs no consent, since it interrupts nothing.
	Unless string
	// Departs marks the name of a host that leaves the cluster. The run does not
	// fail if that host cannot be reached.
	Departs bool
	// Survives marks the name of a cluster or a site that takes over. The run does not fail if hosts outside it
	// cannot be reached.
	Survives bool
	// GoesOn names the variable that continues an interrupted run. The operator
	// gives it instead of this one, with the time at which that run began.
	GoesOn string
	// Valid returns an error for a value that makes no sense. It sees no machine,
	// and is called for every host of the play before any is contacted.
	Valid func(v *View, value string) error
}

// SecretValidator is a role that checks its secrets too. Validate does not know
// them, because secrets are read last, and only for the hosts of the run.
type SecretValidator interface {
	ValidateSecrets(v *View)
}

// Postponer is a role whose section can say that restarts wait for an operator.
type Postponer interface {
	PostponesRestarts() bool
}

// TurnKeeper is the role that keeps a cluster's turn. The turn is a lease that
// only one host of the cluster can hold at a time, however the run was started.
type TurnKeeper interface {
	// TakeTurn waits until this host holds the turn. rank is this host's place
	// among those that wait at the same time. The returned context ends when the
	// turn is found to be lost. TakeTurn writes to the cluster's store through the
	// host, not as a step, and is never called in check mode.
	TakeTurn(ctx context.Context, t *Target, h modules.Host, what string, rank int) (held context.Context, turn Turn, err error)
}

// Turn is a turn that this host holds until it calls Release.
type Turn struct {
	// Confirm asks the store, just before a step, whether this host still holds
	// the turn. A host that was frozen for a while may not have noticed the loss.
	Confirm func(ctx context.Context) error
	Release func()
}
