package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks/run"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/engine"
	"github.com/pgrun/pgrun/runner/wire"
)

// session is the run that a worker takes part in.
type session struct {
	worker  Worker
	box     *outbox
	engine  *engine.Engine
	answers answers
	tasks   *run.Runner          // nil before the first
	looks   map[actionName]*look // that have begun ahead of their turn

	peers  []runner.Peer
	setup  *wire.Setup
	roles  map[string]runner.Role
	facts  runner.Facts
	lock   io.Closer
	suffix string // of a guest, which has its own lock
	began  time.Time

	left    atomic.Pointer[[]string] // it is set while a step runs
	partner runner.Side

	parked  wire.Parked
	failed  []string // of the last wire.Apply or wire.Action
	worked  bool     // the controller has asked for work
	undone  bool     // work was left undone here
	refused bool     // work was refused here
}

func newSession(w Worker, box *outbox) *session {
	s := &session{worker: w, box: box, answers: make(answers, 1), began: time.Now(), engine: &engine.Engine{
		Host:  w.Host,
		Send:  func(e runner.Event) { box.send(wire.Reply{Event: &e}) },
		Begin: box.doing.begin,
	}}
	s.engine.Signer, s.engine.Reacher, s.engine.Holder, s.engine.Fetcher = s.sign, s.reach, s.hold, s.fetch
	return s
}

func (s *session) close() {
	s.record()
	if s.lock != nil {
		_ = s.lock.Close()
	}
}

func (s *session) handle(ctx context.Context, r wire.Request) {
	ctx = runner.WithBegan(ctx, s.began)
	s.park(r.Parked)
	s.partner = r.Partner
	if !r.Tasks {
		ctx = modules.WithRound(ctx)
		defer modules.EndRound(ctx)
	}
	switch {
	case r.Peers != nil:
		s.peers = append(s.peers, r.Peers...)
	case r.Setup != nil:
		s.box.send(wire.Reply{Ready: &wire.Ready{Failure: s.engine.Failure(s.prepare(ctx, r.Setup))}})
	case s.setup == nil:
		s.box.send(wire.Reply{Done: &wire.Done{Failure: s.engine.Failure(fmt.Errorf("work before the set-up"))}})
	default:
		s.work(ctx, r)
	}
}

// work carries out a request after the set-up.
func (s *session) work(ctx context.Context, r wire.Request) {
	switch {
	case r.Admit != nil:
		s.admits(ctx, *r.Admit)
	case r.Side != nil:
		s.busy(ctx, func() wire.Reply { return s.reportSide(ctx, *r.Side) })
	case r.Relay != nil:
		s.busy(ctx, func() wire.Reply { return s.relay(ctx, r.Relay.Number) })
	case r.Apply != nil:
		s.do(ctx, func() *runner.Failure { return s.apply(ctx, *r.Apply) })
	case r.Tasks:
		s.busy(ctx, func() wire.Reply { return s.runTasks(ctx, r.Body) })
	case r.Survey != nil:
		s.busy(ctx, func() wire.Reply {
			surveyed := s.survey(ctx, *r.Survey)
			return wire.Reply{Surveyed: &surveyed}
		})
	case r.Show != nil:
		s.do(ctx, func() *runner.Failure { return s.shows(ctx, r) })
	case r.Turn != nil:
		if r.Turn.Ends {
			ctx = context.WithoutCancel(ctx)
		}
		s.busy(ctx, func() wire.Reply {
			s.engine.Again = false
			failure := s.turn(ctx, *r.Turn)
			return wire.Reply{Done: &wire.Done{Failure: failure, Again: s.engine.Again, Last: s.engine.Last}}
		})
	}
}

// do is busy for work that Done answers.
func (s *session) do(ctx context.Context, work func() *runner.Failure) {
	s.busy(ctx, func() wire.Reply { return wire.Reply{Done: &wire.Done{Failure: work()}} })
}

// busy does the work of a request and sends the reply.
func (s *session) busy(ctx context.Context, work func() wire.Reply) {
	s.box.doing.begin(between)
	s.worked = true
	reply := work()
	s.note(ctx, reply)
	s.box.doing.rest()
	s.box.send(reply)
}

// prepare decodes the sections and takes the host's lock.
func (s *session) prepare(ctx context.Context, setup *wire.Setup) error {
	s.roles = map[string]runner.Role{}
	for name, text := range setup.Sections {
		entry, ok := s.worker.Registry.Find(name)
		if !ok {
			return fmt.Errorf("this pgrun has no role %s", name)
		}
		role := entry.New()
		if text != "" { // no section: the role's defaults
			if err := config.DecodeText(text, role); err != nil {
				return fmt.Errorf("section %s: %w", name, err)
			}
		}
		s.engine.Mask.Add(config.SecretsIn(role)...)
		s.roles[name] = role
	}
	s.suffix = runner.NewView(setup.Cluster, s.peer(setup.Host), nil, nil, nil).Suffix()
	// Only root can take the lock. Tasks without it can change nothing that roles manage.
	if !setup.Shows && !setup.Unlocked && (!setup.TasksOnly || s.worker.LockPath != LockPath || os.Geteuid() == 0) {
		lock, err := takeLock(ctx, s.worker.LockPath+s.suffix, setup.Owner, setup.Check, setup.Wait)
		if err != nil {
			return err
		}
		s.lock = lock
	}
	s.setup, s.facts = setup, s.worker.Facts()
	if setup.Check {
		s.engine.Preview = modules.NewPreview(s.worker.Host)
	}
	return nil
}

// apply applies roles in order and stops at the first that fails.
func (s *session) apply(ctx context.Context, request wire.Apply) *runner.Failure {
	s.failed = request.Failed
	if s.engine.Preview != nil {
		s.engine.Preview.AskAgain()
	}
	for _, name := range request.Roles {
		if s.leftAlone(name, "") {
			s.engine.For(name, "").Skip(ctx, name, "an open procedure keeps this host out of service: see `pgrun status`")
			continue
		}
		role, target, err := s.target(name, "")
		if err == nil && runner.Wants(role, target.View) {
			err = engine.Guard(func() error { return role.Apply(ctx, target) })
		}
		if err != nil {
			return s.engine.Fail(ctx, name, "", "apply", err)
		}
	}
	return nil
}

// target prepares a role, or an action of it, to run.
func (s *session) target(name, action string) (runner.Role, *runner.Target, error) {
	role, ok := s.roles[name]
	if !ok {
		return nil, nil, fmt.Errorf("role %s was not announced for this host", name)
	}
	o := s.observer(name)
	o.Completes = o.Completes && action != runner.ActionComplete
	return role, runner.NewTarget(o, s.engine.For(name, action), s.setup.Check, s.setup.Patience), nil
}

func (s *session) observer(name string) *runner.Observer {
	return &runner.Observer{
		View: s.view(name), Reader: s.engine.Reader(), Facts: s.facts, Given: s.setup.Given, LeftOut: s.setup.LeftOut, Tagged: s.setup.Tagged, Failed: s.failed,
		WithoutOwner: s.setup.WithoutOwner, Completes: s.setup.Completes, NoRestart: s.setup.NoRestart,
		Unattended: s.setup.Unattended, Operator: s.setup.User, PartnerSide: s.partner, LeftMeanwhile: s.leftMeanwhile,
		Installations: func(ctx context.Context) ([]modules.Module, error) {
			applies := slices.DeleteFunc(slices.Clone(s.setup.Applies), func(role string) bool { return s.leftAlone(role, "") })
			return s.worker.Registry.Installations(ctx, s.roles, applies, s.observer)
		},
	}
}

func (s *session) view(name string) *runner.View {
	v := s.worker.Registry.View(name, s.setup.Cluster, s.peer(s.setup.Host), runner.NewPeers(s.peers), s.roles, nil)
	v.Watch = s.setup.Watch
	return v
}

func (s *session) peer(name string) runner.Peer {
	for _, p := range s.peers {
		if p.Name == name {
			return p
		}
	}
	return runner.Peer{}
}

var errAlone = errors.New("with --local a run reaches no other host")

// runTasks carries out the tasks in the body of a request.
func (s *session) runTasks(ctx context.Context, body []byte) wire.Reply {
	if s.tasks == nil {
		s.tasks = &run.Runner{
			Engine: s.engine, Login: s.worker.Login, Check: s.setup.Check, Leads: s.leads, Umask: s.worker.umask,
			Ask: func(ctx context.Context, kind string, body []byte) ([]byte, error) {
				return s.ask(ctx, kind, body, errAlone)
			},
		}
	}
	ending, failure := s.tasks.Run(ctx, body)
	return wire.Reply{Done: &wire.Done{Failure: failure}, Body: ending}
}

// leads reports whether a role says that this host is the leader.
func (s *session) leads(ctx context.Context) (bool, error) {
	for _, entry := range s.worker.Registry {
		if elector, ok := entry.New().(runner.Elector); ok {
			return elector.Leads(ctx, s.worker.Host)
		}
	}
	return false, nil
}

const (
	// between is how long a role may take between two steps.
	between = 10 * time.Minute
	// queue is how long a host may wait for the cluster's turn.
	queue = 35 * time.Minute
)

// progress knows until when the current operation must have ended. Every reply
// tells the controller, so that it can give up a worker that still answers
// pings while its work hangs, for example because a disk does not answer.
type progress struct {
	mu    sync.Mutex
	step  int64
	until time.Time
	idle  bool
}

// begin is called before an operation that may take as long as limit, and end
// after it, when the role's own code goes on.
func (p *progress) begin(limit time.Duration) (end func()) {
	p.set(limit, false)
	return func() { p.set(between, false) }
}

// rest is called when the worker has nothing to do.
func (p *progress) rest() { p.set(0, true) }

func (p *progress) set(limit time.Duration, idle bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.step++
	p.until, p.idle = time.Now().Add(limit), idle
}

// stamp writes the progress into a reply.
func (p *progress) stamp(r *wire.Reply) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle || p.step == 0 {
		return
	}
	r.Step, r.Left = p.step, max(0, time.Until(p.until))
}
