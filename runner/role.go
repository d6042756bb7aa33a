package runner

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/pgrun/pgrun/runner/consult"
)

// Role is an inventory section that can bring its host to the state it describes. The struct's fields are the section's
// keys, and Entry.New fills in the defaults. A role changes only its own host.
type Role interface {
	// Validate reports problems in the section, without access to the machine. The controller calls it for every host
	// before contacting any.
	Validate(v *View)
	// Apply brings the host to the state that the section describes. It never
	// restarts a running service that others depend on: that is an Action.
	Apply(ctx context.Context, t *Target) error
}

// Optional is a role that some hosts of its group do not need. On those hosts it neither runs nor appears in the plays.
type Optional interface {
	Wanted(v *View) bool
}

// Base marks a role, such as preflight or os, that built-in playbooks run even though it has no group and the inventory
// has no section for it. Any other role with neither a group nor a section is skipped, so that a custom role does not
// change every host by default.
type Base interface {
	BaseRole()
}

// Wants reports whether a role has anything to do on a host.
func Wants(role Role, v *View) bool {
	optional, ok := role.(Optional)
	return !v.barred && (!ok || optional.Wanted(v))
}

// WantsAction reports whether a role's action has anything to do on a host. The name "" stands for the role's Apply.
func WantsAction(role Role, name string, v *View) bool {
	if !Wants(role, v) {
		return false
	}
	action, _ := ActionOf(role, name)
	return action.Wanted == nil || action.Wanted(v)
}

// Publisher is a role that publishes data to the roles of other hosts. The value is marshaled as JSON and must contain
// no Secret; nil publishes nothing.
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
	// Wanted, if set, reports whether the action has anything to do on the host. If not, the action is not shown there.
	Wanted func(v *View) bool
	// OneByOne makes the hosts of a cluster act one at a time, regardless of the playbook's settings.
	OneByOne bool
	// Once ends the play after one host has acted. It is for an action such as a switchover, which would otherwise become
	// due again on the next host.
	Once bool
	// Unanimous ends the run for all hosts when one of them fails or refuses. It is for checks that must pass everywhere
	// before anything is changed. Unreachable hosts are ignored.
	Unanimous bool
	// Due returns why the action is needed on this host, or "" when it is not. An
	// action without Due is always needed.
	Due func(ctx context.Context, o *Observer) (why string, err error)
	// Rank orders the hosts, lowest first, so that the leader can come last. Nil
	// is 0 for all.
	Rank func(ctx context.Context, o *Observer) (int, error)
	// Gate must pass immediately before Do, and within Settle after it.
	Gate func(ctx context.Context, o *Observer) error
	// Early is a gate that must pass on every host where the action is due before any host acts. This avoids a refusal
	// halfway through, which would leave only some hosts changed.
	Early func(ctx context.Context, o *Observer) error
	// Before, if set, is checked before Do instead of Gate. Check mode warns if Early or Before would refuse.
	Before func(ctx context.Context, o *Observer) error
	// Restarts marks an action that restarts a service because of changes made earlier in the same playbook. --no-restart
	// postpones it.
	Restarts bool
	// Proof marks an end-to-end test of the whole cluster's setup. It is skipped in check mode, after a host has failed,
	// and with --local, where the state of the other hosts is unknown.
	Proof bool
	// Alike returns values that must be the same on all hosts of the cluster in
	// this play, such as the version that would be installed. If they differ, the
	// run is refused before the first host acts. With --local there is nothing to
	// compare with.
	Alike func(ctx context.Context, o *Observer) (map[string]string, error)
	// Needs, if set, reports settings that this action requires but the section lacks. It has no access to the machine,
	// and is called for every host of the play before any is contacted.
	Needs func(v *View)
	// Takes lists the -e variables that the action reads from Observer.Given.
	Takes []Variable
	// Settle is how long Gate may take to pass after Do; 0 is 2 minutes.
	Settle time.Duration
	Do     func(ctx context.Context, t *Target) error
	// Show replaces Do in a read-only action. Anything that Show cannot read, and any error it returns, becomes a fault in
	// the status. Show gets no secrets, because the user may not have access to them.
	Show func(ctx context.Context, o *Observer) (Status, error)
	// IsQuery is set by Answering. Other hosts may ask for the Show of such an action.
	IsQuery bool
	// SameVersion marks a status whose FactVersion must be equal on all hosts of a cluster, because different versions are
	// incompatible. With Alike, it marks the values as installed versions, so that the refusal advises an upgrade.
	SameVersion bool
}

// Variable is a variable that the operator passes to an action: -e to=db2. An optional variable takes effect only if
// the playbook's entry lists it under `with`. This keeps a variable such as force, meant for one playbook, from
// affecting another.
type Variable struct {
	Name     string
	What     string // its meaning, for a message: "the host to remove"
	Required bool
	// Form shows the value in help and completion: a placeholder in capitals, or choices such as "keep|delete". The
	// placeholders HOST, CLUSTER and DIR are completed.
	Form string
	// Consent marks the variable that Consent() returns. A playbook need not name it in `with`.
	Consent bool
	// Optional marks a consent that only a terminal asks for. Without a terminal, the run continues without it.
	Optional bool
	// When names another variable. Consent is needed only if the operator sets that variable.
	When string
	// Unless names another variable. If the operator sets that variable, the run interrupts nothing and needs no consent.
	Unless string
	// Departs marks a variable that names a host to remove from the cluster. The run does not fail if that host is
	// unreachable.
	Departs bool
	// Avoids marks a variable that names a host which the run does not contact, as if --limit excluded it.
	Avoids bool
	// Survives marks a variable that names the cluster or site to fail over to. The run does not fail if hosts outside
	// that cluster or site are unreachable.
	Survives bool
	// Source marks a variable that names a cluster which the run only reads. No play runs on that cluster's hosts.
	Source bool
	// GoesOn names another variable, which resumes an interrupted run. The operator passes that variable instead of this
	// one, with the start time of the interrupted run as its value.
	GoesOn string
	// Valid returns an error for an invalid value. It has no access to the machine, and is called for every host of the
	// play before any is contacted.
	Valid func(v *View, value string) error
}

// SecretValidator is a role that also validates its secrets. Validate cannot do that, because secrets are read last,
// and only for the hosts of the run.
type SecretValidator interface {
	ValidateSecrets(v *View)
}

// Answering returns the action with which a role answers a query of other hosts. Like Show, it gets no secrets.
func Answering[T any](q consult.Query[T], answer func(ctx context.Context, o *Observer) (T, error)) Action {
	return Action{Name: string(q), IsQuery: true, Show: func(ctx context.Context, o *Observer) (Status, error) {
		value, err := answer(ctx, o)
		data, encodingErr := json.Marshal(value)
		return Status{Records: []Record{{Type: string(q), Data: data}}}, errors.Join(err, encodingErr)
	}}
}

// Where returns the action with Wanted set.
func (a Action) Where(wanted func(v *View) bool) Action {
	a.Wanted = wanted
	return a
}
