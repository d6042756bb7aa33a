package control

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// runPlay runs a play batch by batch, and returns when all hosts have finished it.
func (r *run) runPlay(ctx context.Context, planned PlannedPlay, begins runner.Event) {
	parts := r.splitPlay(planned.Play)
	// the play's only actions are end-to-end tests, and a host has failed since the plays were counted
	if len(parts) == 0 {
		return
	}
	begins.Title, begins.On = planned.Play.Title, len(r.activeLinks(planned.Hosts))
	begins.OneByOne = slices.ContainsFunc(parts, func(p playPart) bool { return p.oneByOne })
	r.emitEvent(begins)
	batches := r.splitBatches(planned, parts)
	for i, batch := range batches {
		if !r.runBatch(ctx, planned, parts, batch) {
			return
		}
		if rest := slices.Concat(batches[i+1:]...); len(rest) > 0 && len(r.activeLinks(batch)) == 0 && !r.isStopped() {
			r.stopWithNote(planned.Play, "none of "+joinHosts(batch)+" succeeded; not touched: "+joinHosts(rest))
			return
		}
	}
	r.stopIfFatal(planned)
}

// runBatch runs the parts of a play on some hosts, and reports whether the play continues.
func (r *run) runBatch(ctx context.Context, planned PlannedPlay, parts []playPart, hosts []string) bool {
	for _, part := range parts {
		if r.isStopped() || r.stopIfFatal(planned) {
			return false
		}
		if planned.isIdle {
			r.reportNothingDue(r.activeLinks(hosts), planned.Play, part)
			continue
		}
		if part.steps == nil {
			r.runPart(ctx, planned.Play, part, hosts)
			continue
		}
		ends := r.runTasks(ctx, planned, part, hosts)
		if ends.play {
			return false
		}
		hosts = slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return slices.Contains(ends.hosts, host) })
	}
	return true
}

// playPart is the unit of a play that is sent to hosts in one request: consecutive roles, tasks, or one action.
type playPart struct {
	roles    []string
	steps    *[2]int // range of the play's tasks: from, to
	action   *wire.Action
	oneByOne bool
	once     bool
	alike    bool // values must match across hosts first
	shared   bool // the comparison includes other clusters on the same machines
	// unanimous ends the run if any reachable host fails.
	unanimous bool
	restarts  bool // restarts services to apply earlier changes
	last      bool // the last part of the play
}

func (r *run) splitPlay(play playbooks.Play) []playPart {
	var list []playPart
	done := 0
	tasksUpTo := func(step int) {
		if play.Tasks != nil && step > done {
			list, done = append(list, playPart{steps: &[2]int{done, step}}), step
		}
	}
	for _, entry := range play.Roles {
		tasksUpTo(entry.After)
		if entry.Action != "" {
			action, _ := r.lookupAction(entry)
			if action.Proof && !r.canRunProofs() {
				continue
			}
			list = append(list, playPart{
				action:   &wire.Action{Role: entry.Role, Name: entry.Action},
				oneByOne: action.OneByOne, once: action.Once, alike: action.Alike != nil, unanimous: action.Unanimous,
				restarts: action.Restarts, shared: r.plan.entryHasScope(entry, platform.SharedMachines),
			})
			continue
		}
		if last := len(list) - 1; last >= 0 && list[last].roles != nil {
			list[last].roles = append(list[last].roles, entry.Role)
			continue
		}
		list = append(list, playPart{roles: []string{entry.Role}})
	}
	tasksUpTo(play.Steps())
	if len(list) > 0 {
		list[len(list)-1].last = true
	}
	return list
}

// canRunProofs reports whether the end-to-end tests (Action.Proof) can run. They require that every host was set up
// successfully.
func (r *run) canRunProofs() bool {
	return !r.options.Check && !r.options.Local && r.summary().OK()
}

func (r *run) lookupAction(entry playbooks.RoleEntry) (runner.Action, bool) {
	return findAction(r.options.Registry, entry)
}

func findAction(registry runner.Registry, entry playbooks.RoleEntry) (runner.Action, bool) {
	found, ok := registry.Find(entry.Role)
	if !ok {
		return runner.Action{}, false
	}
	return runner.ActionOf(found.Extended(found.New()), entry.Action)
}

func (r *run) runPart(ctx context.Context, play playbooks.Play, p playPart, hosts []string) {
	if p.alike && !r.checkHostsMatch(ctx, play, p, hosts) {
		r.stop()
		return
	}
	if r.skipsNameCheck(ctx, play, p, hosts) || r.runRebootPart(ctx, play, p, hosts) {
		return
	}
	if p.oneByOne {
		r.runRolling(ctx, play, p, hosts)
		return
	}
	endsProcedure := r.plan.hasScope(runner.AllHosts | runner.OneCluster)
	r.forEachOwnersFirst(r.activeLinks(hosts), func(l *link) {
		err := r.dispatchWithSource(ctx, l, play, p.buildRequest(play, endsProcedure))
		var reported *workerFailure
		switch {
		case err == nil:
			r.emitDone(l, play, p)
		case r.isStopped():
		case p.unanimous && errors.As(err, &reported):
			r.stopWithNote(play, "stopped: "+l.host+" failed a check that must pass on all hosts")
		case play.AnyErrorsFatal:
			r.stopWithNote(play, "stopped: "+l.host+" failed (any_errors_fatal)")
		}
	})
}

// buildRequest returns the worker request for a part of a play that runs on all hosts in parallel.
// endsProcedure is set if the playbook has one, such as a switchover of regions, that a refusal would leave half done.
func (p playPart) buildRequest(play playbooks.Play, endsProcedure bool) wire.Request {
	if p.action == nil {
		return wire.Request{Apply: &wire.Apply{Roles: p.roles}}
	}
	turn := *p.action
	turn.HoldsRisks = p.last && (p.unanimous || play.AnyErrorsFatal) // a refusal ends the run in any case
	turn.HoldsChoices, turn.WaivesChoices = p.unanimous, endsProcedure
	return wire.Request{Turn: &turn}
}

// emitDone reports that a host has finished the play, if p is the play's last part.
func (r *run) emitDone(l *link, play playbooks.Play, p playPart) {
	if p.last {
		r.emitEvent(runner.Event{Event: runner.EventDone, Host: l.host, Play: play.Name})
	}
}

// dispatch sends work to a host, and drops the host from the run if it fails.
func (r *run) dispatch(ctx context.Context, l *link, play playbooks.Play, request wire.Request) (*wire.Done, error) {
	reply, err := r.dispatchForReply(ctx, l, play, request)
	if err != nil {
		return nil, err
	}
	return reply.Done, nil
}

// dispatchForReply is like dispatch, but returns the whole reply, even on failure.
func (r *run) dispatchForReply(ctx context.Context, l *link, play playbooks.Play, request wire.Request) (wire.Reply,
	error) {
	name := play.Name
	l.play.Store(&name)
	reply, err := l.call(ctx, r.withClusterState(l.host, request))
	switch {
	case err != nil:
	case reply.Done == nil:
		err = l.unreachableError(wire.ErrFrame)
	case reply.Done.Failure != nil:
		if r.holdRefusal(l, name, request, reply.Done) {
			return reply, nil
		}
		err = &workerFailure{reply.Done.Failure}
	default:
		r.noteEndRequest(request, reply.Done)
		return reply, nil
	}
	r.failHost(l, play, err)
	return reply, err
}

// runRollingStep runs an action on one host, and reports whether the host must repeat it after the others.
func (r *run) runRollingStep(ctx context.Context, l *link, play playbooks.Play, turn wire.Action) (again bool,
	err error) {
	if r.plan.canReboot(turn.Role, turn.Name) {
		return false, r.runRebootStep(ctx, l, play, turn)
	}
	done, err := r.dispatch(ctx, l, play, wire.Request{Turn: &turn})
	if err != nil || !done.Again {
		return false, err
	}
	if l.repeats++; l.repeats > maxRepeats {
		err = l.unreachableError(protocolError("more than %d requests to repeat an action", maxRepeats))
		r.failHost(l, play, err)
	}
	return true, err
}

// failHost drops a host from the run and reports err. It stays silent if a step has already reported err, or if err
// merely says that the run was stopped.
func (r *run) failHost(l *link, play playbooks.Play, err error) {
	var reported *workerFailure
	if !errors.As(err, &reported) || !r.isAlreadyReported(l.host, reported.failure) {
		r.dropHost(l.host, play.Name, err)
		return
	}
	r.mu.Lock()
	delete(r.links, l.host)
	r.mu.Unlock()
	l.abort(err)
	r.notifyIfNoMembers(l.host)
}

func (r *run) isAlreadyReported(host string, failure *runner.Failure) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.counts[host].Failed > 0 || r.stopped && failure.Kind == advice.KindInterrupted
}

// listFailed returns the hosts of a cluster that have failed in this run or are unreachable. The caller must hold r.mu.
func (r *run) listFailed(cluster string) (failed []string) {
	if len(r.links) == len(r.plan.Hosts) {
		return nil
	}
	for _, p := range r.plan.fleet.clusters[cluster][""] {
		if r.counts[p.Name] != nil && r.links[p.Name] == nil {
			failed = append(failed, p.Name)
		}
	}
	return failed
}

// activeLinks returns the links of the given hosts that are still in the run.
func (r *run) activeLinks(hosts []string) []*link {
	r.mu.Lock()
	defer r.mu.Unlock()
	var list []*link
	for _, host := range hosts {
		if l, ok := r.links[host]; ok {
			list = append(list, l)
		}
	}
	return list
}

// forEach calls do for all links in parallel and waits for them.
func (r *run) forEach(links []*link, do func(*link)) {
	var group sync.WaitGroup
	for _, l := range links {
		group.Go(func() { do(l) })
	}
	group.Wait()
}

// splitBatches splits the hosts of a play into batches according to the "serial" keyword. A rolling play stays in one
// batch, because all of its hosts must be compared to choose their order.
func (r *run) splitBatches(planned PlannedPlay, parts []playPart) [][]string {
	if slices.ContainsFunc(parts, func(p playPart) bool { return p.oneByOne }) {
		return [][]string{planned.Hosts}
	}
	rest := lists.Map(r.activeLinks(planned.Hosts), func(l *link) string { return l.host })
	var batches [][]string
	for _, size := range planned.Play.Serial.Split(len(rest)) {
		batches = append(batches, rest[:size])
		rest = rest[size:]
	}
	return batches
}

// stopIfFatal ends the run if the play has any_errors_fatal and a host has left the run.
func (r *run) stopIfFatal(planned PlannedPlay) bool {
	if !planned.Play.AnyErrorsFatal || r.isStopped() {
		return false
	}
	missing := r.missingHosts(planned.Hosts)
	if len(missing) > 0 {
		r.stopWithNote(planned.Play, "any_errors_fatal: "+joinHosts(missing)+" left the run")
	}
	return len(missing) > 0
}

// stopWithNote reports the reason and stops the run.
func (r *run) stopWithNote(play playbooks.Play, why string) {
	r.emitEvent(runner.Event{Event: runner.EventNote, Play: play.Name, Why: why})
	r.stop()
}

// heldRefusal is a refusal that an override can accept. It waits until the other checks have run, so that the operator
// sees all that the override would accept.
type heldRefusal struct {
	host, play, action string
	failure            *runner.Failure
	options            []override.Option
}

// holdRefusal keeps a host's refusal for later, if an override or a line of the inventory can accept it. The
// host stays in the run.
func (r *run) holdRefusal(l *link, play string, request wire.Request, done *wire.Done) bool {
	turn := request.Turn
	isHeld := turn != nil && (turn.HoldsRisks && len(done.Overrides) > 0 || turn.HoldsChoices && done.IsChoice)
	if !isHeld {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refusals = append(r.refusals, heldRefusal{l.host, play, request.Turn.Name, done.Failure, done.Overrides})
	return true
}

// refuseUnlessChecking ends the run with the held refusals, unless the next play only continues their checks: it has
// nothing but actions of the same name.
func (r *run) refuseUnlessChecking(next PlannedPlay) {
	r.mu.Lock()
	held := r.refusals
	r.mu.Unlock()
	if len(held) == 0 {
		return
	}
	isOther := func(p playPart) bool { return p.action == nil || p.action.Name != held[0].action }
	if slices.ContainsFunc(r.splitPlay(next.Play), isOther) {
		r.reportHeldRefusals()
	}
}

// reportHeldRefusals ends the run with the held refusals, if there are any. It offers the override only if every
// check has ended: after another failure, there may be risks that nobody has seen.
func (r *run) reportHeldRefusals() {
	r.mu.Lock()
	held, isComplete := r.refusals, !r.stopped
	r.refusals = nil
	r.mu.Unlock()
	if len(held) == 0 {
		return
	}
	slices.SortStableFunc(held, func(a, b heldRefusal) int { return cmp.Compare(a.host, b.host) })
	var options []override.Option
	for i, refusal := range held {
		failure := sanitizeFailure(refusal.failure)
		if options = append(options, refusal.options...); isComplete && i == len(held)-1 && len(options) > 0 {
			failure.Problem = *failure.Advise(override.Offer(options))
		}
		r.dropHost(refusal.host, refusal.play, &workerFailure{failure})
	}
	r.stop()
}
