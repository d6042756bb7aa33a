package worker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks/run"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/guard/traits"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/internal/pg/walindex"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/run/engine"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

// session is a worker's state during one run.
type session struct {
	worker       Worker
	box          *outbox
	engine       *engine.Engine
	answers      answers
	round        sharedRound
	tasks        *run.Runner                 // nil until the first task
	statusChecks map[actionName]*statusCheck // status checks that were started in advance

	peers    []runner.Peer
	setup    *wire.Setup
	sections map[string]runner.Role // what roles read of each other
	roles    map[string]runner.Role // what acts for each section; see runner.Entry.Extend
	facts    runner.Facts
	lock     *hostLock
	watch    *lockWatch // a check has it in place of the lock
	suffix   string     // set for a guest, which has its own lock
	began    time.Time

	firstChange sync.Once
	// bundle is for roles. Tasks install from the host's own sources, as with Ansible.
	bundle *bundle.Client

	left    atomic.Pointer[[]string] // hosts that left the run; atomic because it is updated while a step runs
	partner runner.Side

	parked     wire.Parked
	failed     []string      // failed hosts, from the last request
	silent     []runner.Peer // during a status: those of them that this host cannot reach either
	survey     *portSurvey   // during a status
	worked     bool          // the controller has asked for work
	unfinished bool          // work on this host was left unfinished
	refused    bool          // work was refused here
	isFinished bool          // see wire.Request.Finished

	controller consult.Controller
	listed     walindex.Run
	foreign    error // the refusal for a host that was somebody else's at the setup
}

func newSession(w Worker, box *outbox) *session {
	s := &session{worker: w, box: box, began: time.Now(), engine: &engine.Engine{
		Host: w.Host, Begin: box.progress.begin,
	}}
	s.engine.Send = s.sendUnlessOvertaken
	s.engine.Signer, s.engine.Reacher, s.engine.Holder, s.engine.Fetcher = s.requestCertificate, s.requestReach,
		s.requestHold, s.fetchFile
	s.controller = s.requestConsultation
	return s
}

func (s *session) close() {
	s.round.end()
	s.recordRun()
	if s.engine.Changed > 0 {
		s.logRun(time.Now())
	}
	if s.lock != nil {
		_ = s.lock.Close()
	}
	if s.watch != nil {
		_ = s.watch.file.Close()
	}
}

func (s *session) handleRequest(ctx context.Context, r wire.Request) {
	ctx = queries.WithController(platform.WithBegan(ctx, s.began), s.controller)
	s.setParked(r.Parked)
	s.partner, s.failed = r.Partner, r.Failed
	if r.Tasks {
		s.round.end()
	} else {
		var done func()
		ctx, done = s.round.begin(bundle.With(ctx, s.bundle), r.Quiet)
		defer done()
	}
	switch {
	case r.Peers != nil:
		s.peers = append(s.peers, r.Peers...)
	case r.Setup != nil:
		s.box.send(s.addAppliedState(ctx, s.answerSetup(ctx, r.Setup)))
	case s.setup == nil:
		s.box.send(wire.Reply{Done: &wire.Done{Failure: s.engine.Failure(fmt.Errorf("received work before the setup"))}})
	case r.ReadRevisions || r.WriteRevisions:
		s.box.send(s.serveRevisions(ctx, r))
	case r.ReadInstances || r.WriteInstances:
		s.box.send(s.serveInstances(ctx, r))
	case r.Finished:
		s.isFinished = true
	default:
		ctx = walindex.WithRun(s.watch.attach(ctx), &s.listed)
		s.handleWork(gauge.OnMoved(gauge.Shorten(ctx, s.setup.Standstill), s.box.progress.renew), r)
	}
}

// handleWork executes a request that follows the setup.
func (s *session) handleWork(ctx context.Context, r wire.Request) {
	switch {
	case r.Admit != nil:
		s.handleAdmit(ctx, *r.Admit)
	case r.Side != nil:
		s.runAndReply(ctx, func() wire.Reply { return s.reportSide(ctx, *r.Side) })
	case r.Relay != nil:
		s.runAndReply(ctx, func() wire.Reply { return s.serveOfferedFile(ctx, r.Relay.Number) })
	case r.Apply != nil:
		s.replyWithDone(ctx, func() *runner.Failure { return s.applyRoles(ctx, *r.Apply) })
	case r.Tasks:
		s.runAndReply(ctx, func() wire.Reply { return s.runTasks(ctx, r.Body) })
	case r.Survey != nil:
		s.runAndReply(ctx, func() wire.Reply {
			surveyed := s.surveyAction(ctx, *r.Survey)
			return wire.Reply{Surveyed: &surveyed}
		})
	case r.Probe != nil:
		s.runAndReply(ctx, func() wire.Reply { return wire.Reply{Done: &wire.Done{Idle: s.probeActions(ctx, r.Probe)}} })
	case r.Inspect != nil:
		s.replyWithDone(ctx, func() *runner.Failure { return s.reportFaults(ctx, r) })
	case r.Show != nil:
		s.replyWithDone(ctx, func() *runner.Failure { return s.reportStatuses(ctx, r) })
	case r.Turn != nil:
		if r.Turn.Ends {
			ctx = context.WithoutCancel(ctx)
		}
		s.runAndReply(ctx, func() wire.Reply {
			s.engine.Again = false
			done := s.runAction(ctx, *r.Turn)
			done.Again, done.Last = s.engine.Again, s.engine.Last
			return wire.Reply{Done: &done}
		})
	}
}

// replyWithDone runs work and sends its result to the controller in a Done reply.
func (s *session) replyWithDone(ctx context.Context, work func() *runner.Failure) {
	s.runAndReply(ctx, func() wire.Reply { return wire.Reply{Done: &wire.Done{Failure: work()}} })
}

// runAndReply does the work of a request and sends the reply.
func (s *session) runAndReply(ctx context.Context, work func() wire.Reply) {
	s.box.progress.begin(betweenStepsTimeout)
	s.worked = true
	reply := s.failIfOvertaken(work())
	s.noteOutcome(ctx, reply)
	s.box.progress.setIdle()
	s.box.send(reply)
}

// applySetup decodes the sections and takes the host's lock.
func (s *session) applySetup(ctx context.Context, setup *wire.Setup) error {
	s.sections = map[string]runner.Role{}
	for name, text := range setup.Sections {
		entry, ok := s.worker.Registry.Find(name)
		if !ok {
			return fmt.Errorf("this pgrun binary has no role %s", name)
		}
		role := entry.New()
		if text != "" { // no section: the role's defaults
			if err := config.DecodeText(text, role); err != nil {
				return fmt.Errorf("section %s: %w", name, err)
			}
		}
		s.engine.Mask.Add(config.SecretsIn(role)...)
		s.sections[name] = role
	}
	s.engine.Settings = engine.SecretSettings{Names: setup.SecretSettings, MayHoldSecret: revision.SettingMayHoldSecret}
	for _, entry := range s.worker.Registry {
		if traits.Of(entry).WritesSettings {
			s.engine.Settings.Roles = append(s.engine.Settings.Roles, entry.Name)
		}
	}
	platform.Adapt(s.sections)
	s.suffix = runner.NewView(setup.Cluster, s.findPeer(setup.Host), nil, nil, nil).Suffix()
	if err := s.lockHost(ctx, setup); err != nil {
		return err
	}
	s.setup, s.facts = setup, s.worker.Facts()
	s.inheritDefaults(ctx)
	s.roles = map[string]runner.Role{}
	for name, section := range s.sections {
		entry, _ := s.worker.Registry.Find(name)
		s.roles[name] = entry.Extended(section)
	}
	s.bundle = s.newBundleClient()
	if setup.Check {
		s.engine.Preview = checkmode.NewPreview(s.worker.Host)
	}
	return nil
}

// inheritDefaults lets a running cluster keep what the inventory leaves open.
func (s *session) inheritDefaults(ctx context.Context) {
	for name, role := range s.sections {
		inheritor, ok := role.(platform.Inheritor)
		if !ok || s.worker.Host == nil {
			continue
		}
		var isFormer bool
		if s.sections[name], isFormer = inheritor.Inherit(ctx, s.worker.Host, s.roleView(name)); isFormer {
			s.peers = lists.Map(s.peers, runner.Peer.AsBefore)
		}
	}
}

// lockHost takes the host's lock for a real run, and watches it for a check.
func (s *session) lockHost(ctx context.Context, setup *wire.Setup) (err error) {
	switch path := s.worker.LockPath + s.suffix; {
	case setup.Shows, setup.Unlocked:
	case setup.TasksOnly && s.worker.LockPath == LockPath && os.Geteuid() != 0:
		// Only root can take the lock. Without root, tasks cannot change anything that roles manage.
	case setup.Check && setup.Timer == wire.InterruptTimer: // the timer would overtake it, and the real run checks again
	case setup.Check:
		awaitTimer(ctx, path, setup.Timer)
		s.watch, err = watchLock(ctx, path, setup.Wait)
	default:
		awaitTimer(ctx, path, setup.Timer)
		s.lock, err = takeLock(ctx, path, setup.Owner, setup.Wait)
	}
	return err
}

// applyRoles applies roles in order and stops at the first failure.
func (s *session) applyRoles(ctx context.Context, request wire.Apply) *runner.Failure {
	if s.engine.Preview != nil {
		s.engine.Preview.AskAgain()
	}
	for _, name := range request.Roles {
		if s.isParkedFor(name, "") {
			s.engine.For(name, "").Skip(ctx, name, "a procedure in progress keeps this host out of service: see `pgrun status`")
			continue
		}
		role, target, err := s.prepareTarget(name, "")
		if err == nil && runner.Wants(role, target.View) {
			err = engine.Guard(func() error { return role.Apply(s.engine.ShowGauges(ctx, name, ""), target) })
		}
		if err != nil {
			return s.engine.Fail(ctx, name, "", "apply", err)
		}
	}
	return nil
}

// prepareTarget prepares a role, or one of its actions, to run.
func (s *session) prepareTarget(name, action string) (runner.Role, *runner.Target, error) {
	role, ok := s.roles[name]
	if !ok {
		return nil, nil, fmt.Errorf("the controller sent no section for role %s to this host", name)
	}
	// The controller ends most runs before this, but not those that may find a host stopped. A bundle needs only apt.
	if s.foreign != nil && action != bundle.DownloadAction {
		return nil, nil, s.foreign
	}
	o := s.newObserver(name)
	o.Completes = o.Completes && action != runner.ActionComplete
	return role, runner.NewTarget(o, s.engine.For(name, action), s.setup.Check, s.setup.Patience), nil
}

func (s *session) newObserver(name string) *runner.Observer {
	return &runner.Observer{
		View: s.roleView(name), Reader: s.reader(), Facts: s.facts, Given: s.setup.Given,
		LeftOut: slices.Concat(s.setup.LeftOut, s.failed), Failed: s.failed, Tagged: s.setup.Tagged, Local: s.setup.Wait,
		WithoutOwner: s.setup.WithoutOwner, Completes: s.setup.Completes, NoRestart: s.setup.NoRestart,
		Unattended: s.setup.Unattended, Operator: s.setup.User, PartnerSide: s.partner, LeftMeanwhile: s.leftMeanwhile,
		Evacuations: s.listEvacuations, MaxOutage: s.setup.OutageLimit, Controller: s.controller,
		Footprints: func(ctx context.Context) ([]runner.Footprint, error) {
			return s.worker.Registry.Footprints(ctx, s.roles, s.newObserver)
		},
		Installations: func(ctx context.Context) ([]modules.Module, error) {
			applies := slices.DeleteFunc(slices.Clone(s.setup.Applies), func(role string) bool {
				return s.isParkedFor(role,
					"")
			})
			return s.worker.Registry.Installations(ctx, s.roles, applies, s.newObserver)
		},
	}
}

func (s *session) roleView(name string) *runner.View {
	v := s.worker.Registry.View(name, s.setup.Cluster, s.findPeer(s.setup.Host), runner.NewPeers(s.peers), s.sections,
		nil)
	v.Watch = s.setup.Watch
	return v
}

func (s *session) findPeer(name string) runner.Peer {
	found, _ := lists.Find(s.peers, func(p runner.Peer) bool { return p.Name == name })
	return found
}

var errNoOtherHost = errors.New("with --local no other host can be contacted")

// runTasks runs the tasks in the body of a request.
func (s *session) runTasks(ctx context.Context, body []byte) wire.Reply {
	if s.tasks == nil {
		s.tasks = &run.Runner{
			Engine: s.engine, Login: s.worker.Login, Check: s.setup.Check, Leads: s.isLeader, Umask: s.worker.umask,
			LoginEnv: s.setup.LoginEnv,
			Ask: func(ctx context.Context, kind string, body []byte) ([]byte, error) {
				return s.askController(ctx, kind, body, errNoOtherHost)
			},
		}
	}
	ending, failure := s.tasks.Run(ctx, body)
	return wire.Reply{Done: &wire.Done{Failure: failure}, Body: ending}
}

// isLeader reports whether this host is the leader, according to the Elector role.
func (s *session) isLeader(ctx context.Context) (bool, error) {
	for _, entry := range s.worker.Registry {
		if elector, ok := entry.New().(platform.Elector); ok {
			return elector.Leads(ctx, s.worker.Host)
		}
	}
	return false, nil
}

const (
	// betweenStepsTimeout is how long a role may take between two steps.
	betweenStepsTimeout = 10 * time.Minute
	// lockWaitTimeout is how long a host may wait for the cluster's maintenance lock without seeing its holder.
	lockWaitTimeout = 35 * time.Minute
)

// progress tracks the deadline of the current operation. Every reply carries it, so that the controller can detect a
// worker that still answers pings while its work hangs, for example on an unresponsive disk.
type progress struct {
	mu    sync.Mutex
	step  int64
	moves int64
	limit time.Duration
	until time.Time
	idle  bool
}

// begin is called before an operation that may take up to limit. Call end when the operation is over and control
// returns to the role.
func (p *progress) begin(limit time.Duration) (end func()) {
	p.setDeadline(limit, false)
	return func() { p.setDeadline(betweenStepsTimeout, false) }
}

// setIdle is called when the worker has nothing to do.
func (p *progress) setIdle() { p.setDeadline(0, true) }

func (p *progress) setDeadline(limit time.Duration, idle bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.step++
	p.limit, p.until, p.idle = limit, time.Now().Add(limit), idle
}

// renew restarts the current operation's timeout, because its work has moved.
func (p *progress) renew() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.moves++
	p.until = time.Now().Add(p.limit)
}

// stampReply adds the current operation's number and remaining time to a reply.
func (p *progress) stampReply(r *wire.Reply) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle || p.step == 0 {
		return
	}
	left := max(0, time.Until(p.until))
	if left > time.Hour { // the controller grants a long deadline, as of a program's own role, only piece by piece
		p.moves++
	}
	r.Step, r.Moves, r.Left = p.step, p.moves, left
}
