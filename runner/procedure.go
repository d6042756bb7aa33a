package runner

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Procedure is a multi-step operation on several hosts, such as a restore. A playbook orders the steps, and each step
// is an idempotent action that checks live state.
//
// A procedure that would leave the cluster unusable if it stopped halfway stores its state in a Journal. While that
// state exists, pgrun refuses all runs that Admits does not allow.
type Procedure struct {
	Name string
	// Playbook starts and resumes the procedure. The optional UndoPlaybook rolls it back.
	Playbook, UndoPlaybook string
	// Scope applies to every run that includes one of the steps.
	Scope Scope
	// Steps lists the steps in order. It omits actions that other playbooks, such as site.yml, also use.
	Steps []Step
	// Undo lists the rollback steps. One run may roll back several clusters.
	Undo []Step
	// Allows lists other actions that an operator may need in order to resume or roll back.
	Allows []Step
	// Occupies is the group that the procedure works on; "" means all hosts. While the procedure is in progress, roles can
	// still be applied to hosts outside that group, so that those hosts can be repaired.
	Occupies string
	// Stuck, if set, can replace the default advice (resume or roll back) with a different refusal, for example when a
	// host is lost.
	Stuck func(v *View, j Journal) *advice.Problem
	// Parking, if set, says in place of Journal.What why hosts are parked, and how to go on.
	Parking func(j Journal) advice.Text
}

// Step is an action that is part of a procedure.
type Step struct {
	Role, Action string
	// Scope is added to the procedure's scope.
	Scope Scope
	// NoReturn marks the point of no return: from this step on, rollback is no longer offered.
	NoReturn bool
	// Whole marks the step from which the cluster is fully usable again. From then on, other runs are allowed even though
	// the procedure is not finished.
	Whole bool
}

// Scope is a set of flags: what a step requires of the whole run, and which permissions it needs.
type Scope uint

// The scopes. Combine them with |.
const (
	// AllHosts requires all hosts of the cluster. pgrun refuses --limit and --local.
	AllHosts Scope = 1 << iota
	// OneCluster is for a step that interrupts a cluster or replaces its data. pgrun refuses a run with several clusters.
	OneCluster
)

// Conductor is a role that declares procedures. The procedures must not depend on the role's section.
type Conductor interface {
	Procedures() []Procedure
}

// Journal is the procedure state: which procedure is in progress in a cluster, and at which step. A cluster has at most
// one.
type Journal struct {
	Procedure string            `json:"procedure"`
	Step      string            `json:"step"`            // the action that last wrote the state
	What      string            `json:"what"`            // for the operator: "the cluster is being restored"
	Owner     string            `json:"owner,omitempty"` // who started it, and where
	Given     map[string]string `json:"given,omitempty"` // the variables that it was started with
	// Parked lists the hosts that the procedure keeps out of service. Roles of the group in Procedure.Occupies skip these
	// hosts; other roles can check Peer.Parked.
	Parked   []string        `json:"parked,omitempty"`
	Data     json.RawMessage `json:"-"` // procedure-specific data: a JSON object
	Revision int64           `json:"-"` // the store's revision when it was read; 0 if new
}

// Procedures returns the procedures that the roles declare.
func (r Registry) Procedures() []Procedure {
	var all []Procedure
	for _, entry := range r {
		if conductor, ok := entry.Extended(entry.New()).(Conductor); ok {
			all = append(all, conductor.Procedures()...)
		}
	}
	return all
}

// Scope returns the scope flags that apply to an action. An action inherits the flags of every procedure that contains
// it.
func (r Registry) Scope(role string, a Action) (scope Scope) {
	for _, p := range r.Procedures() {
		if i := indexOfStep(p.Steps, role, a.Name); i >= 0 {
			scope |= p.Scope | p.Steps[i].Scope
		}
		if i := indexOfStep(p.Undo, role, a.Name); i >= 0 {
			scope |= p.Scope&^OneCluster | p.Undo[i].Scope
		}
	}
	return scope
}

func indexOfStep(steps []Step, role, action string) int {
	return slices.IndexFunc(steps, func(s Step) bool { return s.Role == role && s.Action == action })
}

// Admits reports whether a run may start while the procedure is in progress. The run must do one of the following:
//
//   - resume or roll back the procedure
//   - run only actions listed in p.Allows
//   - apply roles only to hosts outside the group p.Occupies
//
// An element of run with an empty Action stands for applying its role.
func (p Procedure) Admits(run []Step, hosts []Peer) bool {
	own, allowed, applies := false, true, false
	for _, s := range run {
		own = own || indexOfStep(slices.Concat(p.Steps, p.Undo), s.Role, s.Action) >= 0
		allowed = allowed && indexOfStep(p.Allows, s.Role, s.Action) >= 0
		applies = applies || s.Action == ""
	}
	occupied := slices.ContainsFunc(hosts, func(host Peer) bool { return p.Occupies == "" || host.In(p.Occupies) })
	return own || allowed || applies && !occupied
}

// Refusal returns the error for a run that is blocked by this unfinished procedure. The error explains how to resume or
// roll back the procedure. Refusal returns nil once the cluster is fully usable again.
func (p Procedure) Refusal(v *View, j Journal) *advice.Problem {
	isLast := func(s Step) bool { return s.Action == j.Step }
	taken := p.Steps[:slices.IndexFunc(p.Steps, isLast)+1]
	if slices.ContainsFunc(taken, func(s Step) bool { return s.Whole }) {
		return nil
	}
	if p.Stuck != nil {
		if refusal := p.Stuck(v, j); refusal != nil {
			return refusal
		}
	}
	refusal := Refusing("%s, and that has not finished", j.What).
		Next("run %s again with the same variables to resume it%s", p.Playbook, j.adviseResuming(p.Playbook))
	if len(taken) == 0 && !slices.ContainsFunc(p.Undo, isLast) { // another release's step may lie anywhere
		taken = p.Steps
	}
	if p.UndoPlaybook == "" || slices.ContainsFunc(taken, func(s Step) bool { return s.NoReturn }) {
		return refusal
	}
	return refusal.Next("or roll it back: `pgrun %s`", p.UndoPlaybook)
}

// adviseResuming returns the command that started the procedure, or nothing if no -e variables were recorded.
func (j Journal) adviseResuming(playbook string) advice.Text {
	if len(j.Given) == 0 {
		return nil
	}
	args := []string{playbook}
	for _, name := range slices.Sorted(maps.Keys(j.Given)) {
		word := name + "=" + j.Given[name]
		if !plainWord.MatchString(word) { // -e splits name=value at spaces
			text, _ := json.Marshal(map[string]string{name: j.Given[name]})
			word = string(text)
		}
		args = append(args, "-e", word)
	}
	return advice.Say(": ").Command(args...)
}

var plainWord = regexp.MustCompile(`^[\w=:./+-]+$`)
