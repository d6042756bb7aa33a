package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/plan"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// assignmentKey identifies the tasks of one play on one host.
type assignmentKey struct {
	play playbooks.Tasks
	host string
}

// planTasks finds what each host needs for its tasks.
func (p *Plan) planTasks(ctx context.Context, plays []PlannedPlay) {
	o := p.options
	library := taskload.LibraryOf(o.Playbook.Library)
	if library == nil {
		return
	}
	p.planner = &plan.Planner{
		Library: library, Inventory: o.Inventory, NoSecrets: o.ListOnly,
		Settings: tasks.Settings{
			Selection: tasks.Selection{Only: o.Tags, Skip: o.SkipTags},
			Become:    o.Become, BecomeUser: o.BecomeUser, Diff: o.Diff, Verbosity: o.Verbosity,
			Managed: o.Managed, Magic: o.MagicVars,
		},
	}
	p.assignments, p.tasked = map[assignmentKey]*plan.Assignment{}, map[string]bool{}
	var hosts []*inventory.Host
	for _, planned := range plays {
		for _, name := range planned.Hosts {
			if planned.Play.Tasks == nil || o.Problems.Count() > maxProblems {
				break
			}
			host := o.Inventory.Host(name)
			local := o.Inventory.Connection(host, o.Problems).Local
			play := taskload.PlayOf(planned.Play.Tasks)
			p.assignments[assignmentKey{play, name}] = p.planner.Assign(ctx, play, host, local)
			if !p.tasked[name] {
				p.tasked[name], hosts = true, append(hosts, host)
			}
		}
	}
	o.Inventory.InvolveTasks(hosts, append(p.planner.Finish(), library.Named...), o.Problems)
}

// taskContext holds what is needed to answer a host's requests while it runs tasks.
type taskContext struct {
	ctx        context.Context
	assignment *plan.Assignment // nil for a delegate
	part       plan.Part
	barrier    *barrier
	supplier   *plan.Supplier
}

// runTasks runs a range of a play's tasks on a batch of hosts. It returns the hosts that have finished the play.
func (r *run) runTasks(ctx context.Context, planned PlannedPlay, p playPart, batch []string) (ends playEnds) {
	play, links := planned.Play, r.activeLinks(batch)
	part := plan.Part{
		From: p.steps[0], To: p.steps[1], Batch: hostsOf(links), Hosts: hostsOf(r.activeLinks(planned.Hosts)),
		AllHosts: planned.Hosts,
	}
	b := newBarrier(part.Batch)
	endings := make([]tasks.Ending, len(links))
	r.forEach(links, func(l *link) {
		a := r.plan.assignments[assignmentKey{play.Tasks, l.host}]
		t := &taskContext{ctx: ctx, assignment: a, part: part, barrier: b, supplier: a.Supplier()}
		t.part.Local = r.options.Local || r.plan.connections[l.host].Local
		t.part.UserSet = r.options.UserSet || play.RemoteUser != ""
		ending, err := r.runThroughReboots(l, play, t)
		endings[slices.Index(links, l)] = ending
		b.leave(l.host, err != nil)
		if err == nil {
			p := p
			p.last = p.last || ending.Meta != ""
			r.emitDone(l, play, p)
		}
	})
	for i, ending := range endings {
		if ending.Meta != "" {
			ends.hosts = append(ends.hosts, links[i].host)
		}
		r.leader.asked, r.leader.found = r.leader.asked || ending.AskedForLeader, r.leader.found || ending.Led
		ends.play = ends.play || ending.Meta == tasks.MetaEndPlay
		if ending.Fatal && !r.isStopped() {
			r.stopWithNote(play, "stopped: "+joinHosts(r.missingHosts(batch))+" failed (any_errors_fatal)")
		}
	}
	return ends
}

// stopIfAllFailed ends the run if a play with tasks has failed on all of its hosts.
func (r *run) stopIfAllFailed(planned PlannedPlay, left int, earlier, later []PlannedPlay) {
	// Ansible also stops here, because an early play is often a precondition for the later ones.
	if planned.Play.Tasks == nil || len(later) == 0 || r.isStopped() || len(r.activeLinks(planned.Hosts)) > 0 {
		return
	}
	// An unreachable host counts as failed in the first play that includes it.
	first := slices.ContainsFunc(planned.Hosts, func(host string) bool {
		return !slices.ContainsFunc(earlier, func(p PlannedPlay) bool { return slices.Contains(p.Hosts, host) })
	})
	if left > 0 || first {
		r.stopWithNote(planned.Play, "stopped: none of "+joinHosts(planned.Hosts)+" completed the play")
	}
}

// leaderSearch records whether the tasks of a play read pgrun_leader, and whether it was true on any host.
type leaderSearch struct{ asked, found bool }

// warnIfNoLeader warns if a play's leader-only tasks ran on no host.
func (r *run) warnIfNoLeader(play playbooks.Play) {
	if r.leader.asked && !r.leader.found && !r.options.Local && !r.isStopped() {
		why := advice.Format("pgrun_leader was true on no host of the play %s, so its tasks for the leader did not run: "+
			"`pgrun status` shows the leader", play.Name)
		r.emitEvent(runner.Event{Event: runner.EventWarning, Play: play.Name}.Saying(why))
	}
	r.leader = leaderSearch{}
}

// playEnds records the effect of meta tasks: the hosts that have ended the play early, and whether the whole play has
// ended.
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

// runThroughReboots continues a host's tasks in a new worker after each reboot task.
func (r *run) runThroughReboots(l *link, play playbooks.Play, t *taskContext) (tasks.Ending, error) {
	for host := l.host; ; r.replaceLink(l) {
		ending, err := r.runHostTasks(l, play, t)
		if err != nil {
			return ending, err
		}
		if ending.Rebooting == nil {
			return ending, nil
		}
		if l, err = r.followRebootTask(l, play, t, ending.Rebooting); err != nil {
			r.dropHost(host, play.Name, err)
			return ending, err
		}
		t.part.Resume = ending.Rebooting.Checkpoint
	}
}

func (r *run) followRebootTask(l *link, play playbooks.Play, t *taskContext, reboot *tasks.Rebooting) (*link, error) {
	if !t.supplier.MayRun(reboot.Task, tasks.Reboot) {
		return nil, protocolError("a reboot that no task asks for")
	}
	question, err := tasks.Encode(&tasks.Bundle{AsksBootID: true})
	if err != nil {
		return nil, err
	}
	r.closeDelegate(l.host)
	l.shutdown()
	return r.awaitBoot(runner.Event{Host: l.host, Play: play.Name}, reboot.Timeout, "look at its console",
		func(ctx context.Context) (*link, error) {
			next, err := r.openLink(ctx, l.host)
			if err != nil {
				return nil, err
			}
			reply, err := next.call(ctx, wire.Request{Tasks: true, Body: question})
			if len(reply.Body) > 0 && string(reply.Body) != reboot.BootID {
				return next, nil
			}
			next.shutdown()
			return nil, cmp.Or(err, fmt.Errorf("%s still has its former boot ID", l.host))
		})
}

func (r *run) runHostTasks(l *link, play playbooks.Play, t *taskContext) (ending tasks.Ending, err error) {
	body, err := t.assignment.Bundle(t.ctx, t.part)
	if err != nil {
		r.dropHost(l.host, play.Name, err)
		return ending, err
	}
	l.taskContext.Store(t)
	defer l.taskContext.Store(nil)
	reply, err := r.dispatchForReply(t.ctx, l, play, wire.Request{Tasks: true, Body: body})
	_ = json.Unmarshal(reply.Body, &ending) // a lost host sends no body
	t.assignment.Told(ending.State)
	r.noteTaskRan(l.host)
	return ending, err
}

// noteTaskRan is called after a task has run. If the host is the controller itself, it tells the planner that local
// files may have changed.
func (r *run) noteTaskRan(host string) {
	if r.plan.connections[host].Local {
		r.plan.planner.Changed()
	}
}

// taskResponders returns the responders for requests that a host sends while it runs tasks.
func (r *run) taskResponders(l *link) responders {
	during := func(take func(*link, *taskContext, []byte) (response, error), delegates bool) responder {
		return func(body []byte) (response, error) {
			t := l.taskContext.Load()
			if t == nil || t.assignment == nil && !delegates {
				return nil, protocolError("a task request from a host that is not running tasks")
			}
			return take(l, t, body)
		}
	}
	return responders{
		wire.AskFile: during(handleFile, true), wire.AskMeet: during(r.handleBarrier, false),
		wire.AskDelegate: during(r.handleDelegation, false), wire.AskQuery: during(r.handleQuery, true),
	}
}

func handleFile(_ *link, t *taskContext, path []byte) (response, error) {
	return func() ([]byte, error) { return t.supplier.File(string(path)) }, nil
}

func (r *run) handleQuery(l *link, t *taskContext, body []byte) (response, error) {
	var q tasks.Query
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, protocolError("a malformed query")
	}
	switch {
	case q.Kind == tasks.QueryRefresh && !t.part.Local:
		return nil, protocolError("a change of the controller's files by another host")
	case q.Kind == tasks.QueryPrompt && t.supplier.MayRun(q.Task, tasks.Pause):
		return func() ([]byte, error) { return r.promptOperator(&q) }, nil
	}
	return func() ([]byte, error) {
		answer, err := t.supplier.Answer(r.connecting, &q)
		if err != nil {
			return nil, err
		}
		if q.Kind == tasks.QueryUpload {
			l.uploaded.Add(int64(len(body)))
		}
		return answer, nil
	}, nil
}

// promptOperator shows the prompt of a pause task. As in Ansible, a run without a terminal goes on.
func (r *run) promptOperator(q *tasks.Query) ([]byte, error) {
	prompt := fmt.Sprintf("%.2000s", quote.Printable(strings.Join(q.Subjects, "")))
	var met tasks.Met
	if r.options.ReadAnswer == nil {
		r.emitEvent(runner.Event{Event: runner.EventWarning, Why: "pause does not wait without a terminal: " + prompt})
		return tasks.Encode(&met)
	}
	show := func() { r.emitEvent(runner.Event{Event: runner.EventNote, Why: prompt}) }
	var err error
	if met.Answer, err = r.options.ReadAnswer(r.connecting, !q.NoEcho, show); err != nil {
		return nil, err
	}
	if q.NoEcho {
		met.Hidden = []string{met.Answer}
		r.plan.planner.Hide(met.Answer)
	}
	return tasks.Encode(&met)
}

func (r *run) handleBarrier(l *link, t *taskContext, body []byte) (response, error) {
	var m tasks.Meeting
	if err := json.Unmarshal(body, &m); err != nil {
		return nil, protocolError("a malformed barrier request")
	}
	t.assignment.Told(m.State)
	r.noteTaskRan(l.host)
	released := t.barrier.arrive(l.host, &m)
	if released == nil {
		return nil, protocolError("a second barrier request while waiting at a barrier")
	}
	return func() ([]byte, error) {
		met, ok := <-released
		if !ok {
			return nil, errors.New("the host has left the play")
		}
		met.Stopped = r.isStopped()
		met.Batch, met.Hosts = hostsOf(r.activeLinks(t.part.Batch)), hostsOf(r.activeLinks(t.part.Hosts))
		return t.assignment.Met(t.ctx, &m, &met)
	}, nil
}
