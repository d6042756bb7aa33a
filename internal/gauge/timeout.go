package gauge

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"
)

// TestVariable names the controller's environment variable with which tests shorten the standstill timeouts.
const TestVariable = "PGRUN_TEST_STANDSTILL"

type shortKey struct{}

// Shorten returns a context in which no wait with a gauge stands still for longer than the limit. 0 changes nothing.
func Shorten(ctx context.Context, limit time.Duration) context.Context {
	return context.WithValue(ctx, shortKey{}, limit)
}

// Limit returns a standstill timeout as Shorten leaves it, for a unit that watches its own work.
func Limit(ctx context.Context, timeout time.Duration) time.Duration {
	if limit, _ := ctx.Value(shortKey{}).(time.Duration); limit > 0 {
		return min(limit, timeout)
	}
	return timeout
}

// Wait is a context that ends once no gauge within it has moved for its timeout.
type Wait struct {
	context.Context
	parent  context.Context
	scope   *scope
	timeout time.Duration
	gauged  time.Duration // the timeout once there is a gauge
	cause   error
	cancel  context.CancelCauseFunc

	mu    sync.Mutex
	timer *time.Timer
	// With a channel and an error of its own, derived contexts end with DeadlineExceeded too.
	done chan struct{}
	err  error
}

// WithTimeout is like context.WithTimeoutCause, but work that moves renews the timeout. cause may be nil.
func WithTimeout(ctx context.Context, timeout time.Duration, cause error) (context.Context, context.CancelFunc) {
	w := newWait(ctx, timeout, timeout, cause)
	return w, func() { w.end(context.Canceled, nil) }
}

// StartWait is like WithTimeout, for the code that waits and explains a standstill. The caller must call Stop.
func StartWait(ctx context.Context, timeout time.Duration) *Wait {
	return newWait(ctx, timeout, Limit(ctx, timeout), nil)
}

func newWait(ctx context.Context, timeout, gauged time.Duration, cause error) *Wait {
	w := &Wait{parent: ctx, scope: &scope{}, timeout: timeout, gauged: gauged, cause: cause, done: make(chan struct{})}
	w.Context, w.cancel = context.WithCancelCause(w.scope.enter(ctx))
	context.AfterFunc(w.Context, func() { _ = w.Err() })
	if w.Err() == nil {
		w.checkTimeout()
	}
	return w
}

// checkTimeout ends the wait, or looks again when it is due.
func (w *Wait) checkTimeout() {
	left := time.Until(w.scope.lastMove().Add(w.limit()))
	if left <= 0 {
		w.end(context.DeadlineExceeded, w.cause)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.timer = time.AfterFunc(min(left, w.gauged), w.checkTimeout)
	}
}

func (w *Wait) limit() time.Duration {
	if w.HasGauge() {
		return w.gauged
	}
	return w.timeout
}

func (w *Wait) end(err, cause error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return
	}
	w.err = cmp.Or(w.Context.Err(), err)
	w.cancel(cmp.Or(cause, err))
	close(w.done)
	if w.timer != nil {
		w.timer.Stop()
	}
}

// Stop releases the wait, and removes its gauge from the display.
func (w *Wait) Stop() {
	w.end(context.Canceled, nil)
	if w.HasGauge() {
		w.scope.clearDisplay()
	}
}

// Attach returns a context whose readings renew the wait, but which does not end with it.
func (w *Wait) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, scopeKey{}, w.scope)
}

// Done implements context.Context.
func (w *Wait) Done() <-chan struct{} { return w.done }

// Err implements context.Context.
func (w *Wait) Err() error {
	if err := w.parent.Err(); err != nil {
		w.end(err, context.Cause(w.parent))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// Deadline returns when the wait ends unless work moves. Once there is a gauge, only outer deadlines count.
func (w *Wait) Deadline() (time.Time, bool) {
	outer, hasOuter := w.Context.Deadline()
	own := w.scope.lastMove().Add(w.timeout)
	if w.HasGauge() || hasOuter && outer.Before(own) {
		return outer, hasOuter
	}
	return own, true
}

// HasGauge reports whether a reading was reported within the wait.
func (w *Wait) HasGauge() bool { return w.scope.lastProgress().What != "" }

// Explain returns the error of a wait that has timed out.
func (w *Wait) Explain() *StandstillError {
	return &StandstillError{Last: w.scope.lastProgress(), After: w.limit()}
}

// StandstillError is the error of a wait whose work did not move.
type StandstillError struct {
	Last   Progress // zero if the wait had no gauge
	After  time.Duration
	Unread error // why the gauge could not be read, if so
}

func (e *StandstillError) Error() string {
	var text string
	switch p := e.Last; {
	case p.What == "":
		text = fmt.Sprintf("timed out after %s", e.After)
	case p.Unit == "":
		text = fmt.Sprintf("%s made no progress for %s", p.What, e.After)
	case p.IsBacklog:
		text = fmt.Sprintf("%s made no progress for %s (%s)", p.What, e.After, p.Describe())
	default:
		text = fmt.Sprintf("%s made no progress for %s (at %s)", p.What, e.After, p.Amount())
	}
	if e.Unread != nil {
		text += "; its progress cannot be read: " + e.Unread.Error()
	}
	return text
}
