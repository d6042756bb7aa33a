package control

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// cancelTimeout is how long a run may take to finish after its context is canceled.
const cancelTimeout = 5 * time.Second

// run is a plan being executed.
type run struct {
	plan     *Plan
	options  Options
	operator Operator
	began    time.Time

	lacksRoot bool // workers on this machine need sudo to be root

	mu           sync.Mutex
	links        map[string]*link     // of the hosts that are still in the run
	localLinks   []*link              // links whose workers run in this process
	delegates    map[string]*delegate // by host
	counts       map[string]*runner.Counts
	kinds        map[advice.Kind]bool
	acted        map[string]bool        // clusters in which a host has run a rolling step
	parked       map[string]wire.Parked // by cluster
	sides        map[string]runner.Side // by cluster; only clusters whose partner is in the run
	stopped      bool
	quiet        bool     // the run only applies roles, and has had nothing to do so far
	endRequested bool     // a step has asked for the run to end after its play
	gone         []string // unreachable hosts that the run continues without

	sameVersion map[string]bool              // roles that must have the same version on all hosts of a cluster
	versions    map[string]map[string]string // versions of those roles, by host and role
	ipHolders   []string                     // the hosts that have reported a virtual IP in the current status
	compared    []runner.Event               // its faults, and the records that the controller compares

	leader   leaderSearch  // for the current play
	refusals []heldRefusal // of the current checks

	unreachable map[string]*runner.Failure // by host
	assistants  assistants
	reloads     reloadQueue
	diagnosed   diagnosisResult
	inspects    bool              // this is the status run of another run's diagnosis
	stays       []wire.Membership // for a diagnosis: see wire.Request

	uninterrupted   context.Context // canceled when the operator stops the run
	markInterrupted context.CancelFunc

	connecting    context.Context // canceled when the run is stopped
	cancelConnect context.CancelFunc

	reporting chan struct{} // Operator.Report is called by one goroutine at a time
	muted     bool          // no more events are reported
}

// Run executes a plan, unless that lacks a consent. When ctx is canceled, connections are closed at once and workers
// finish only their current step.
// If a worker runs inside this process, Run waits for that step to end.
func Run(ctx context.Context, plan *Plan, operator Operator) Summary {
	if name := plan.Unagreed(); name != "" && !plan.options.Check {
		return refuseUnagreed(name, plan, operator)
	}
	// Neither a read-only run nor the making of a bundle touches a service.
	if plan.options.MaxOutage.IsSet && !plan.options.Shows && plan.bundles.writer == nil {
		return runWithinLimit(ctx, plan, operator)
	}
	return runOnce(ctx, plan, operator)
}

func runOnce(ctx context.Context, plan *Plan, operator Operator) Summary {
	r := newRun(ctx, plan, operator)
	defer r.releaseContexts()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		r.executePlan(ctx)
	}()
	r.waitForEnd(ctx, ended)
	r.muteEvents()
	return r.summary()
}

func newRun(ctx context.Context, plan *Plan, operator Operator) *run {
	r := &run{
		plan: plan, options: plan.options, operator: operator, began: time.Now(), reporting: make(chan struct{}, 1),
		links: map[string]*link{}, counts: map[string]*runner.Counts{}, kinds: map[advice.Kind]bool{},
		acted:       map[string]bool{},
		sameVersion: plan.sameVersionRoles(), versions: map[string]map[string]string{}, delegates: map[string]*delegate{},
		parked: map[string]wire.Parked{}, sides: map[string]runner.Side{}, unreachable: map[string]*runner.Failure{},
	}
	r.lacksRoot = lacksRoot()
	r.assistants.holding, r.assistants.lost = map[string]*link{}, map[string]error{}
	r.connecting, r.cancelConnect = context.WithCancel(ctx)
	r.uninterrupted, r.markInterrupted = context.WithCancel(ctx)
	for _, host := range plan.Hosts {
		r.counts[host] = &runner.Counts{}
	}
	return r
}

func (r *run) releaseContexts() {
	r.cancelConnect()
	r.markInterrupted()
	if writer := r.plan.bundles.writer; writer != nil {
		writer.Close()
	}
}

func (r *run) executePlan(ctx context.Context) {
	r.connectHosts(r.plan.Hosts)
	if r.options.Shows {
		r.collectStatus(ctx)
		r.noteMixedReleases()
		r.forEach(r.activeLinks(r.plan.Hosts), (*link).shutdown)
		return
	}
	r.mu.Lock()
	r.quiet = len(r.plan.applies) > 0 && len(r.plan.tasked) == 0 &&
		!r.plan.hasScope(runner.AllHosts|runner.OneCluster|platform.BothSides)
	r.mu.Unlock()
	r.skipRemovedHosts()
	r.guardDowntime()
	r.guardSplitBrain(ctx)
	r.guardProcedures(ctx)
	reviews := r.reviewChanges(ctx)
	r.runPlays(ctx, reviews)
	r.reportHeldRefusals()
	r.discardIfOvertaken(ctx)
	r.warnOfOpenProcedure()
	r.closeDelegates()
	r.closeAssistants()
	r.diagnoseClusters(ctx)
	r.reportDiagnosis()
	r.endRevisions(ctx, reviews)
	r.writeInstanceLists(ctx, reviews)
	r.announceEnd()
	r.forEach(r.activeLinks(r.plan.Hosts), (*link).shutdown)
}

func (r *run) runPlays(ctx context.Context, reviews []*review) {
	plays := slices.DeleteFunc(slices.Clone(r.plan.Plays), func(p PlannedPlay) bool {
		return len(p.Hosts) == 0 ||
			len(r.splitPlay(p.Play)) == 0
	})
	idleUntil := 0
	for i, planned := range plays {
		r.refuseUnlessChecking(planned)
		if r.isStopped() || r.isLockedOut() {
			break
		}
		// An end-to-end test would only time out on a fault that the diagnosis names at once.
		if i == len(plays)-1 && isClientTest(planned.Play) {
			r.diagnoseClusters(ctx)
		}
		if i >= idleUntil {
			idleUntil = i + r.countIdlePlays(ctx, plays[i:])
		}
		r.beginRevisions(ctx, reviews, planned)
		planned.isIdle = i < idleUntil
		left := len(r.activeLinks(planned.Hosts))
		r.runPlay(ctx, planned, runner.Event{Event: runner.EventPlay, Play: planned.Play.Name, Number: i + 1, Of: len(plays)})
		r.warnIfNoLeader(planned.Play)
		r.stopIfAllFailed(planned, left, plays[:i], plays[i+1:])
		if !r.afterPlay(ctx, planned.Play) {
			break
		}
	}
}

// announceEnd lets the hosts that log the run tell its end from a killed controller.
func (r *run) announceEnd() {
	summary := r.summary()
	r.forEach(r.activeLinks(r.plan.Hosts), func(l *link) {
		if summary.Hosts[l.host].Changed > 0 && !summary.Check && !summary.Kinds[advice.KindInterrupted] {
			_ = l.send(wire.Request{Finished: true}) // a lost host logs that it has seen no end
		}
	})
}

// waitForEnd stops the run if the operator requests it. It returns when the run has ended, or soon after ctx is
// canceled.
func (r *run) waitForEnd(ctx context.Context, ended <-chan struct{}) {
	select {
	case <-ended:
		return
	case <-ctx.Done():
	case <-r.operator.Stop:
	}
	r.interrupt()
	select {
	case <-ended:
		return
	case <-ctx.Done():
	}
	select {
	case <-ended:
		return
	case <-time.After(cancelTimeout):
	}
	r.mu.Lock()
	here := slices.Clone(r.localLinks)
	r.mu.Unlock()
	r.forEach(here, func(l *link) { l.abort(context.Cause(ctx)) })
}

func (r *run) interrupt() {
	r.mu.Lock()
	r.kinds[advice.KindInterrupted] = true
	r.mu.Unlock()
	r.markInterrupted()
	r.stop()
}

// stop asks every worker to finish its current step and start no more.
func (r *run) stop() {
	r.cancelConnect()
	r.mu.Lock()
	r.stopped = true
	links := slices.Collect(maps.Values(r.links))
	r.mu.Unlock()
	for _, l := range links {
		// A host that reads nothing must not delay the others.
		go l.stop()
	}
}

func (r *run) isStopped() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stopped
}

// dropHost removes a host from the run and reports why.
func (r *run) dropHost(host, play string, err error) {
	failure := failureOf(err)
	r.mu.Lock()
	l := r.links[host]
	if failure.Kind == advice.KindUnreachable && r.plan.mayBeLost(host) && l == nil {
		r.mu.Unlock()
		r.noteUnreachable(host, failure)
		return
	}
	delete(r.links, host)
	r.kinds[failure.Kind] = true
	switch failure.Kind {
	case advice.KindInterrupted:
	case advice.KindUnreachable:
		r.counts[host].Unreachable, r.unreachable[host] = true, failure
	default:
		r.counts[host].Failed++
	}
	r.mu.Unlock()
	if l != nil {
		l.abort(err)
		r.notifyIfNoMembers(host)
	}
	if failure.Kind != advice.KindInterrupted {
		r.emitEvent(runner.Event{Event: runner.EventHost, Host: host, Play: play, State: runner.Failed, Failure: failure})
	}
}

func failureOf(err error) *runner.Failure {
	if reported, ok := errors.AsType[*workerFailure](err); ok {
		return sanitizeFailure(reported.failure)
	}
	failure := &runner.Failure{Problem: *advice.From(err)}
	if failure.Kind == "" && errors.Is(err, context.Canceled) {
		failure.Kind = advice.KindInterrupted
	}
	failure.Kind = cmp.Or(failure.Kind, advice.KindFailed)
	return failure
}

// connectHosts connects to hosts in parallel. If another run has locked any of them, this run ends before it changes
// anything.
func (r *run) connectHosts(hosts []string) {
	var group sync.WaitGroup
	for _, host := range hosts {
		group.Go(func() {
			r.emitEvent(runner.Event{Event: runner.EventStart, Host: host, Step: "connect"})
			l, err := r.openLink(r.connecting, host)
			if err != nil {
				r.dropHost(host, "", err)
				return
			}
			r.mu.Lock()
			r.links[host] = l
			stopped := r.stopped
			r.mu.Unlock()
			r.emitEvent(runner.Event{Event: runner.EventHost, Host: host, Why: "connected"})
			if stopped {
				l.stop()
			}
		})
	}
	group.Wait()
	r.mu.Lock()
	held := r.kinds[advice.KindLocked]
	if len(r.gone) > 0 && len(r.links) == 0 && r.plan.hasScope(platform.OnSurvivors) {
		r.kinds[advice.KindUnreachable] = true
		for _, host := range r.gone {
			r.counts[host].Unreachable = true
		}
	}
	r.mu.Unlock()
	if held || r.lacksSurvivor() {
		r.stop()
	}
}

func (r *run) openLink(ctx context.Context, host string) (*link, error) {
	connection := r.plan.connections[host]
	again, poolers := &reachHandler{}, &holdHandler{allowed: r.plan.mayHold(host)}
	if !r.options.Local {
		poolers.runOnPoolers = func(action string) error { return r.runOnPoolers(host, action) }
		if r.plan.mayKill() {
			poolers.kill = func() error { return r.killService(host) }
		}
	}
	if !r.options.Local && !connection.Local {
		again.open = func(ctx context.Context) (Stream, error) { return r.options.Transport.Open(ctx, connection, host) }
	}
	may := responders{wire.AskSign: r.plan.signers[host].handle, wire.AskReach: again.handle, wire.AskHold: poolers.handle}
	may[wire.AskRelay], may[wire.AskEcho] = r.relayResponder(host), r.echoFile
	may[wire.AskConsult] = r.consultResponder(host)
	r.addBundleResponders(host, may)
	setup := r.plan.setups[host]
	setup.WantsState = r.plan.keepsRevisions(host)
	return r.startWorker(ctx, connection, may, r.plan.peerFrames(host), setup, r.plan.findRootNeed(host))
}

// startWorker starts a worker and sends it its setup. Over SSH it is root, whatever the need.
func (r *run) startWorker(
	ctx context.Context, to inventory.Connection, may responders, peers [][]runner.Peer, setup wire.Setup, need rootNeed,
) (_ *link, err error) {
	var stream Stream
	isLocal := r.options.Local || to.Local
	if isLocal {
		stream, err = r.openLocal(ctx, to, setup.Host, need)
	} else {
		stream, err = r.options.Transport.Open(ctx, to, setup.Host)
	}
	if err != nil {
		return nil, err
	}
	_, here := stream.(*pipes)
	if isLocal && !here && r.plan.tasked[setup.Host] {
		setup.LoginEnv = os.Environ()
	}
	setup.OutageLimit = r.options.MaxOutage
	bind := func(l *link) responders {
		bound := r.taskResponders(l)
		bound[wire.AskConsult] = r.reloads.newResponder(l, setup.Cluster, may[wire.AskConsult])
		return bound
	}
	l := newLink(setup.Host, stream, may, bind, r.forwardEvent)
	if here {
		r.mu.Lock()
		r.localLinks = append(r.localLinks, l)
		r.mu.Unlock()
	}
	if err := l.sendSetup(ctx, peers, setup); err != nil {
		l.abort(err)
		return nil, err
	}
	return l, nil
}
