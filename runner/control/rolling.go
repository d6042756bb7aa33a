package control

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// candidate is a host on which an action is due.
type candidate struct {
	link    *link
	rank    int
	why     string
	refused *runner.Failure
}

// runRolling runs an action on the hosts of each cluster, one host at a time. After each host it reorders the remaining
// hosts, because the leader may have changed.
func (r *run) runRolling(ctx context.Context, play playbooks.Play, p playPart, hosts []string) {
	var group sync.WaitGroup
	for _, members := range r.byCluster(hosts) {
		group.Go(func() {
			if !r.rollCluster(ctx, play, p, members) {
				r.stop()
			}
		})
	}
	group.Wait()
}

func (r *run) byCluster(hosts []string) map[string][]string {
	clusters := map[string][]string{}
	for _, host := range hosts {
		cluster := r.plan.fleet.byName[host].cluster
		clusters[cluster] = append(clusters[cluster], host)
	}
	return clusters
}

// rollCluster runs an action on the hosts of one cluster, one at a time. It returns false if the run must end.
func (r *run) rollCluster(ctx context.Context, play playbooks.Play, p playPart, hosts []string) bool {
	done, again := map[string]bool{}, map[string]bool{}
	for !r.isStopped() {
		waiting := slices.DeleteFunc(r.activeLinks(hosts), func(l *link) bool { return done[l.host] })
		due, ok := r.findCandidates(ctx, play, p, waiting, len(done) > 0)
		if !ok {
			return false
		}
		if len(due) == 0 && len(again) > 0 {
			maps.DeleteFunc(done, func(host string, _ bool) bool { return again[host] })
			clear(again)
			continue
		}
		if r.nothingToDo(due, waiting, play, p, hosts) {
			return true
		}
		if !r.options.Check && r.refuseIfUnsafe(due, play, p, hosts, len(done) == 0) {
			return false
		}
		next := due[0]
		turn := *p.action
		turn.Rank, turn.Next, turn.After = next.rank, len(done) > 0, r.markActed(next.link.host)
		more, err := r.runRollingStep(ctx, next.link, play, turn)
		if err != nil {
			r.reportStoppedAt(next.link.host, err, play, p, done, due[1:])
			return false
		}
		if p.once {
			return true
		}
		done[next.link.host] = true
		if more {
			again[next.link.host] = true
		} else {
			r.emitDone(next.link, play, p)
		}
	}
	return true
}

// markActed records that a rolling step has run in the host's cluster, and reports whether one had run there before.
func (r *run) markActed(host string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	cluster := r.plan.fleet.byName[host].cluster
	defer func() { r.acted[cluster] = true }()
	return r.acted[cluster]
}

func (r *run) hasActed(host string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.acted[r.plan.Cluster(host)]
}

// nothingToDo returns true if no host needs the action, or if the action is a postponed restart.
func (r *run) nothingToDo(due []candidate, waiting []*link, play playbooks.Play, p playPart, hosts []string) bool {
	switch {
	case len(due) == 0:
		r.reportNothingDue(waiting, play, p)
	case r.isPostponed(p, hosts):
		r.reportPostponed(due, play, p)
	default:
		return false
	}
	return true
}

// refuseIfUnsafe refuses to start a rolling step that is unsafe, and reports whether it refused.
func (r *run) refuseIfUnsafe(due []candidate, play playbooks.Play, p playPart, hosts []string, first bool) bool {
	if missing := r.missingHosts(hosts); len(missing) > 0 {
		r.refuseForMissing(due[0].link, play, p, missing)
		return true
	}
	// Before the first step, check the preconditions of all hosts that need the action.
	return first && r.reportRefusals(due, play, p)
}

// reportStoppedAt prints where a rolling action stopped, which hosts are done, and how to continue.
func (r *run) reportStoppedAt(host string, err error, play playbooks.Play, p playPart, done map[string]bool,
	rest []candidate) {
	waiting := lists.Map(rest, func(c candidate) string { return c.link.host })
	why := advice.Format("stopped at %s; done: %s; not touched: %s", host, joinHosts(slices.Sorted(maps.Keys(done))),
		joinHosts(waiting))
	var reported *workerFailure
	refused := errors.As(err, &reported) && reported.failure.Kind == advice.KindRefused
	switch again := " the same command again" + r.resumeHint(p) + ": it continues from there"; {
	case p.once && (refused || r.options.Check): // nothing has taken effect
		return
	// A refusal has its own advice. Add to it only if resuming needs different -e variables.
	case refused && r.resumeHint(p) == "":
	case p.once: // it does not continue, but begins anew
		why = advice.Format("%s did not finish on %s, but may have taken effect: see `pgrun status` before you run it again",
			p.action.Name, host)
	case refused || r.isStopped():
		why = why.Say(". Run" + again)
	default: // the cause may be on another host
		why = why.Say(". Repair the fault, then run" + again)
	}
	r.emitEvent(runner.Event{Event: runner.EventNote, Play: play.Name, Role: p.action.Role, Action: p.action.Name}.
		Saying(why))
}

// resumeHint tells the operator which -e variables to change in order to resume the run instead of starting over.
func (r *run) resumeHint(p playPart) string {
	action, _ := r.lookupAction(playbooks.RoleEntry{Role: p.action.Role, Action: p.action.Name})
	var text string
	for _, v := range action.Takes {
		if _, given := r.plan.given[v.Name]; given && v.GoesOn != "" {
			text += fmt.Sprintf(", with -e %s=%s in place of %s", v.GoesOn, r.began.UTC().Format(time.RFC3339), v.Name)
		}
	}
	return text
}

func joinHosts(hosts []string) string {
	if len(hosts) == 0 {
		return "none"
	}
	return strings.Join(hosts, ", ")
}

// reportNothingDue reports an unchanged step for hosts on which the action is not due.
func (r *run) reportNothingDue(links []*link, play playbooks.Play, p playPart) {
	for _, l := range links {
		r.forwardEvent(l.host, play.Name, runner.Event{
			Event: runner.EventStep, Role: p.action.Role, Action: p.action.Name, Step: p.action.Name,
			State: runner.Unchanged, Why: "nothing due",
		})
	}
}

// missingHosts returns the hosts of a play that have left the run.
func (r *run) missingHosts(hosts []string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(hosts), func(host string) bool {
		_, present := r.links[host]
		return present || r.canSkipHost(host)
	})
}

func (r *run) refuseForMissing(l *link, play playbooks.Play, p playPart, missing []string) {
	why, hint := "is unreachable", "bring that host back or remove it from the inventory, then run pgrun again"
	if r.allFailed(missing) {
		why, hint = "failed earlier in this run", "fix the error on that host, then run pgrun again"
	}
	r.forwardEvent(l.host, play.Name, runner.Event{
		Event: runner.EventStep, Role: p.action.Role, Action: p.action.Name, Step: p.action.Name, State: runner.Failed,
		Failure: failureOf(runner.Refusing("this step interrupts a service, which is unsafe because %s %s",
			strings.Join(missing, ", "), why).Next("%s", hint)),
	})
}

// allFailed reports whether all of the hosts left the run because a step failed.
func (r *run) allFailed(hosts []string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !slices.ContainsFunc(hosts, func(host string) bool { return r.counts[host].Failed == 0 })
}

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
		if p, ok := role.(platform.Postponer); ok && p.PostponesRestarts() {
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
			Event: runner.EventStep, Role: p.action.Role, Action: p.action.Name, Step: p.action.Name,
			State: runner.Failed, Failure: c.refused,
		})
	}
	return refused
}
