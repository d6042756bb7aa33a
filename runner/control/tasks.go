package control

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/plan"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

// assigned is the tasks of a play on a host.
type assigned struct {
	play *taskload.Play
	host string
}

// planTasks finds what each host needs for its tasks.
func (p *Plan) planTasks(ctx context.Context, plays []PlannedPlay) {
	o := p.options
	library := o.Playbook.Library
	if library == nil {
		return
	}
	p.planner = &plan.Planner{
		Library: library, Inventory: o.Inventory, NoSecrets: o.ListOnly,
		Settings: tasks.Settings{
			Selection: tasks.Selection{Only: o.Tags, Skip: o.SkipTags},
			Become:    o.Become, BecomeUser: o.BecomeUser, Diff: o.Diff, Verbosity: o.Verbosity,
		},
	}
	p.assignments, p.tasked = map[assigned]*plan.Assignment{}, map[string]bool{}
	var hosts []*inventory.Host
	for _, planned := range plays {
		for _, name := range planned.Hosts {
			if planned.Play.Tasks == nil || o.Problems.Count() > maxProblems {
				break
			}
			host := o.Inventory.Host(name)
			local := o.Inventory.Connection(host, o.Problems).Local
			p.assignments[assigned{planned.Play.Tasks, name}] = p.planner.Assign(ctx, planned.Play.Tasks, host, local)
			if !p.tasked[name] {
				p.tasked[name], hosts = true, append(hosts, host)
			}
		}
	}
	o.Inventory.InvolveTasks(hosts, append(p.planner.Finish(), library.Named...), o.Problems)
}

// tasking is a host that runs tasks, with what it may ask for meanwhile.
type tasking struct {
	ctx        context.Context
	assignment *plan.Assignment // nil for a delegate
	part       plan.Part
	barrier    *barrier
	files      plan.Files
}

// runTasks lets the hosts of a batch go through some steps of a play. It returns those that are done with the play.
func (r *run) runTasks(ctx context.Context, planned PlannedPlay, p part, batch []string) (ends playEnds) {
	play, links := planned.Play, r.present(batch)
	part := plan.Part{
		From: p.steps[0], To: p.steps[1], Batch: hostsOf(links), Hosts: hostsOf(r.present(planned.Hosts)),
		AllHosts: planned.Hosts,
	}
	b := newBarrier(part.Batch)
	endings := make([]tasks.Ending, len(links))
	r.each(links, func(l *link) {
		a := r.plan.assignments[assigned{play.Tasks, l.host}]
		ending, err := r.hostTasks(l, play, &tasking{ctx: ctx, assignment: a, part: part, barrier: b, files: a.File})
		endings[slices.Index(links, l)] = ending
		b.leave(l.host, err != nil)
		if err == nil {
			p := p
			p.last = p.last || ending.Meta != ""
			r.done(l, play, p)
		}
	})
	for i, ending := range endings {
		if ending.Meta != "" {
			ends.hosts = append(ends.hosts, links[i].host)
		}
		r.leader.asked, r.leader.found = r.leader.asked || ending.AskedForLeader, r.leader.found || ending.Led
		ends.play = ends.play || ending.Meta == tasks.MetaEndPlay
		if ending.Fatal && !r.isStopped() {
			r.end(play, "stopped: "+list(r.missing(batch))+" failed (any_errors_fatal)")
		}
	}
	return ends
}

// endIfNoneIsLeft ends the run when all hosts of a play with tasks have failed in it, as Ansible does: a first play
// is often a check for the others. Hosts that cannot be reached fail in the first play that has them.
func (r *run) endIfNoneIsLeft(planned PlannedPlay, left int, earlier, later []PlannedPlay) {
	if planned.Play.Tasks == nil || len(later) == 0 || r.isStopped() || len(r.present(planned.Hosts)) > 0 {
		return
	}
	first := slices.ContainsFunc(planned.Hosts, func(host string) bool {
		return !slices.ContainsFunc(earlier, func(p PlannedPlay) bool { return slices.Contains(p.Hosts, host) })
	})
	if left > 0 || first {
		r.end(planned.Play, "stopped: none of "+list(planned.Hosts)+" got through the play")
	}
}

// leaderSearch is what the tasks of a play have found in pgrun_leader.
type leaderSearch struct{ asked, found bool }

// tellLeaderless warns of a play whose tasks for the leader have run nowhere.
func (r *run) tellLeaderless(play playbooks.Play) {
	if r.leader.asked && !r.leader.found && !r.options.Local && !r.isStopped() {
		why := "pgrun_leader was true on no host of the play " + play.Name +
			", so its tasks for the leader have not run: pgrun status says who leads"
		r.emit(runner.Event{Event: runner.EventWarning, Play: play.Name, Why: why})
	}
	r.leader = leaderSearch{}
}

// playEnds is what meta has ended.
type playEnds struct {
	hosts []string
	play  bool
}

func hostsOf(links []*link) []string {
	hosts := make([]string, len(links))
	for i, l := range links {
		hosts[i] = l.host
	}
	return hosts
}

func (r *run) hostTasks(l *link, play playbooks.Play, t *tasking) (ending tasks.Ending, err error) {
	body, err := t.assignment.Bundle(t.ctx, t.part)
	if err != nil {
		r.drop(l.host, play.Name, err)
		return ending, err
	}
	l.tasking.Store(t)
	defer l.tasking.Store(nil)
	reply, err := r.reply(t.ctx, l, play, wire.Request{Tasks: true, Body: body})
	_ = json.Unmarshal(reply.Body, &ending) // a host that was lost has sent none
	t.assignment.Told(ending.State)
	r.touched(l.host)
	return ending, err
}

// touched notes that a host has run a task, which may have changed the controller's files if it is the controller.
func (r *run) touched(host string) {
	if r.plan.links[host].Local {
		r.plan.planner.Changed()
	}
}

// taskResponders returns what a host may ask for while it runs tasks.
func (r *run) taskResponders(l *link) responders {
	during := func(take func(*link, *tasking, []byte) (response, error), delegates bool) responder {
		return func(body []byte) (response, error) {
			t := l.tasking.Load()
			if t == nil || t.assignment == nil && !delegates {
				return nil, foreign("a question of tasks from a host that runs none")
			}
			return take(l, t, body)
		}
	}
	return responders{
		wire.AskFile: during(takeFile, true), wire.AskMeet: during(r.takeMeeting, false),
		wire.AskDelegate: during(r.takeDelegation, false),
	}
}

func takeFile(_ *link, t *tasking, path []byte) (response, error) {
	return func() ([]byte, error) { return t.files(string(path)) }, nil
}

func (r *run) takeMeeting(l *link, t *tasking, body []byte) (response, error) {
	var m tasks.Meeting
	if err := json.Unmarshal(body, &m); err != nil {
		return nil, foreign("a barrier that cannot be read")
	}
	t.assignment.Told(m.State)
	r.touched(l.host)
	released := t.barrier.arrive(l.host, &m)
	if released == nil {
		return nil, foreign("a second barrier while it waits at one")
	}
	return func() ([]byte, error) {
		met, ok := <-released
		if !ok {
			return nil, errors.New("the host has left the play")
		}
		met.Stopped = r.isStopped()
		met.Batch, met.Hosts = hostsOf(r.present(t.part.Batch)), hostsOf(r.present(t.part.Hosts))
		return t.assignment.Met(t.ctx, &m, &met)
	}, nil
}
