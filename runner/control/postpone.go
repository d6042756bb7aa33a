package control

import (
	"slices"

	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

// isPostponed reports whether --no-restart or the inventory postpones the restarts in this part of a play.
func (r *run) isPostponed(p playPart, hosts []string) bool {
	// The inventory setting counts only if the playbook applies roles. A playbook that has nothing but actions, such as
	// restart.yml, is an explicit request to restart.
	return p.restarts && (r.options.NoRestart || r.appliesRoles() && slices.ContainsFunc(hosts, r.postponesRestarts))
}

// Interrupts reports whether the playbook interrupts services even with --no-restart, as an upgrade does.
func (p *Plan) Interrupts() bool {
	interrupts := false
	for _, planned := range p.Plays {
		for _, entry := range planned.Play.Roles {
			action, _ := findAction(p.options.Registry, entry)
			// --no-restart can postpone this playbook's restarts.
			if action.Restarts {
				return false
			}
			interrupts = interrupts || action.OneByOne
		}
	}
	return interrupts
}

func (r *run) appliesRoles() bool {
	return slices.ContainsFunc(r.plan.Plays, func(planned PlannedPlay) bool {
		return slices.ContainsFunc(planned.Play.Roles, func(e playbooks.RoleEntry) bool { return e.Action == "" })
	})
}

func (r *run) postponesRestarts(host string) bool {
	for _, role := range r.plan.fleet.byName[host].roles {
		if p, ok := role.(runner.Postponer); ok && p.PostponesRestarts() {
			return true
		}
	}
	return false
}

// reportPostponed reports the restarts that are due but postponed.
func (r *run) reportPostponed(due []candidate, play playbooks.Play, p playPart) {
	for _, c := range due {
		r.emitEvent(runner.Event{
			Event: runner.EventDue, Host: c.link.host, Play: play.Name, Role: p.action.Role, Action: p.action.Name, Why: c.why,
		})
	}
}

// reportRefusals prints the refusal of each host that would refuse the action, and returns true if there is any. It is
// called before the action starts on any host, so that the run does not stop halfway.
func (r *run) reportRefusals(due []candidate, play playbooks.Play, p playPart) bool {
	refused := false
	for _, c := range due {
		if c.refused == nil {
			continue
		}
		refused = true
		r.forwardEvent(c.link.host, play.Name, runner.Event{
			Event: runner.EventStep, Role: p.action.Role, Action: p.action.Name, Step: p.action.Name, State: runner.Failed, Failure: c.refused,
		})
	}
	return refused
}

// Preview returns a check-mode copy of the plan. The copy omits tasks, because a task with `check_mode: false` would
// run both in the preview and in the real run.
func (p *Plan) Preview() *Plan {
	preview := *p
	preview.options.Check = true
	preview.Plays = slices.Clone(p.Plays)
	for i := range preview.Plays {
		preview.Plays[i].Play.Tasks = nil
	}
	preview.setups = map[string]wire.Setup{}
	for host, setup := range p.setups {
		setup.Check = true
		preview.setups[host] = setup
	}
	return &preview
}
