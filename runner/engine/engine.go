// Package engine carries out the steps of roles on one host. The worker runs it
// on a machine, and the tests of roles on a host in memory.
package engine

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

// LookLimit is how long a read of the machine may take: a module's check, or the
// question whether an action is due or may begin.
const LookLimit = time.Minute

// Engine is what the steps of all roles of a run on one host have in common.
type Engine struct {
	Host modules.Host
	// Preview is the machine with the changes that check mode left out. It is
	// nil outside check mode.
	Preview *modules.Preview
	// Mask knows the values that no event may show.
	Mask config.Masker
	// Send takes every event, masked and cut to the length that a frame allows.
	// It is called from several goroutines.
	Send func(runner.Event)
	// Begin, if set, is called before anything that has a time limit, and end
	// after it.
	Begin func(limit time.Duration) (end func())
	// Signer, if set, asks the controller for a certificate.
	Signer func(ctx context.Context, request runner.SigningRequest) ([]byte, error)
	// Reacher, if set, asks the controller to connect to this host anew.
	Reacher func(ctx context.Context) error
	// Holder, if set, asks the controller for an action of the cluster's poolers.
	Holder func(ctx context.Context, action string) error
	// Fetcher, if set, asks the controller for a file that another host has offered.
	Fetcher func(ctx context.Context, host string, number int) ([]byte, error)
	// Confirm, if set, is called before every change. Its error keeps the change
	// from being made.
	Confirm func(ctx context.Context) error

	// Ended counts the steps that have ended, and Changed those that changed something.
	Ended, Changed int
	// Again is set when an action asks to act once more after the other hosts.
	Again bool
	// Last is set when an action asks for the run to end after its play.
	Last bool
	// Offered are the files that other hosts may fetch.
	Offered []string

	unmade unmade
}

// For returns what carries out the steps of a role, or of an action of it.
func (e *Engine) For(role, action string) runner.Engine {
	return &steps{Engine: e, role: role, action: action}
}

// Reader is the machine as steps and roles see it.
func (e *Engine) Reader() modules.Reader {
	if e.Preview != nil {
		return e.Preview
	}
	return e.Host
}

// Excuses reports whether a step that check mode left out may be why a read of a
// role fails.
func (e *Engine) Excuses(role string) bool { return e.unmade.excuses(role) }

// Look runs a function that changes nothing. One that takes longer than
// LookLimit is an error that names what was looked at.
func (e *Engine) Look(ctx context.Context, what string, do func(ctx context.Context) error) error {
	defer e.begin(LookLimit)()
	late := fmt.Errorf("%s took longer than %s", what, LookLimit)
	bounded, cancel := context.WithTimeoutCause(ctx, LookLimit, late)
	defer cancel()
	err := do(bounded)
	if err != nil && ctx.Err() == nil && bounded.Err() != nil {
		return fmt.Errorf("%w: %w", late, err)
	}
	return err
}

// Tell masks an event and sends it.
func (e *Engine) Tell(event runner.Event) {
	if event.Event == runner.EventStep {
		e.Ended++
		if event.State == runner.Changed {
			e.Changed++
		}
	}
	event.Why = head(e.Masked(event.Why), wire.MaxWhy)
	event.Output = head(e.Masked(event.Output), wire.MaxOutput)
	event.Diff = head(event.Diff, wire.MaxDiff)
	event.Step = head(e.Masked(event.Step), wire.MaxStep)
	e.Send(event)
}

// Masked returns a text without the values that must not be shown.
func (e *Engine) Masked(text string) string {
	return strings.ToValidUTF8(string(e.Mask.Mask([]byte(text))), "?")
}

func (e *Engine) begin(limit time.Duration) (end func()) {
	if e.Begin == nil {
		return func() {}
	}
	return e.Begin(limit)
}

// announceAfter is when the operator is told that a step runs, and how often at most
// what it does.
const announceAfter = time.Second

// running tells that a step runs, once it has taken a while, and then whenever it
// does or waits for something else.
type running struct {
	tell  func(status string, ms int64)
	began time.Time
	timer *time.Timer

	mu     sync.Mutex
	status string
	fresh  bool // the operator does not know the status
	ended  bool
}

func watch(tell func(status string, ms int64)) *running {
	r := &running{tell: tell, began: time.Now(), fresh: true}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.timer = time.AfterFunc(announceAfter, r.tick)
	return r
}

func (r *running) tick() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended {
		return
	}
	if r.fresh {
		r.fresh = false
		r.tell(r.status, time.Since(r.began).Milliseconds())
	}
	r.timer.Reset(announceAfter)
}

// set takes what the step does now.
func (r *running) set(status string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fresh = r.fresh || status != r.status
	r.status = status
}

// end is called before the end of the step is told. Nothing is told after that: the
// operator would see a step that never ends.
func (r *running) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	r.timer.Stop()
}

// renewal is how often a task without a deadline tells the controller that it is meant to take long.
const renewal = time.Minute

// Diff returns the difference between the texts of a change, with secrets masked.
func (e *Engine) Diff(c *modules.Change) string { return e.diff(c) }

// Unbounded is called before a task, which may take any time, and end after it.
func (e *Engine) Unbounded() (end func()) {
	ended, gone := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(gone)
		tick := time.NewTicker(renewal)
		defer tick.Stop()
		for {
			select {
			case <-ended:
				return
			case <-tick.C:
				e.begin(2 * renewal)()
			}
		}
	}()
	e.begin(2 * renewal)()
	return func() {
		close(ended)
		<-gone
	}
}

// Announce tells that a task runs once it has taken a while, and then its status whenever that changes.
func (e *Engine) Announce(role, step string) (status func(string), end func()) {
	r := watch(func(status string, ms int64) {
		e.Tell(runner.Event{Event: runner.EventStart, Role: role, Step: step, Why: status, MS: ms})
	})
	return r.set, r.end
}

// unmade remembers the steps that check mode left out. They can be the reason
// why a later read fails or a later wait is not over. Each of them was counted
// as a change or follows from one, so that a fault they explain does not lead
// to exit code 0.
type unmade struct {
	brings bool // a step would have installed, started or waited for something that other roles read
	roles  map[string]bool
}

func (u *unmade) add(role string, change *modules.Change) {
	if u.roles == nil {
		u.roles = map[string]bool{}
	}
	u.roles[role] = true
	u.brings = u.brings || change.Brings || change.Waits
}

// excuses reports whether a step that was left out may be the reason why a read
// of a role fails: a step of the role itself, or one of any role that installs,
// starts or waits for a service. A kernel setting that differs does not explain
// an etcd that does not answer.
func (u *unmade) excuses(role string) bool { return u.brings || u.roles[role] }
