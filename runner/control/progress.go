package control

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// stepGrace is how long a step may overrun its own deadline.
	stepGrace = time.Minute
	// maxStepTimeout is the longest deadline that a worker may set. apt steps use 35 minutes.
	maxStepTimeout = 2 * time.Hour
	// requestTimeout is how long a worker may take for one request.
	requestTimeout = 24 * time.Hour
	// cleanupTimeout is how long a stopped worker may take after its current step, for example to release the maintenance
	// lock.
	cleanupTimeout = 2 * time.Minute
)

// errOverdue is the error for a worker that answers pings but makes no
// progress.
var errOverdue = errors.New("the worker makes no progress")

// progress limits how long a worker may take for a request. The worker reports the deadline of each step, which is
// capped so that a compromised host cannot stall the run forever.
type progress struct {
	mu      sync.Mutex
	step    int64
	due     time.Time // deadline of the step; zero while there is no request
	end     time.Time // deadline of the request
	stopped bool      // the next progress report shortens the request's deadline
}

// begin is called when a request is sent.
func (p *progress) begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.step, p.due, p.end = 0, now.Add(silenceTimeout+stepGrace), now.Add(requestTimeout)
}

// finish is called when a request has been answered.
func (p *progress) finish() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.due = time.Time{}
}

// stop shortens the pending request's deadline after the worker was asked to stop. The new deadline allows time for the
// current step and the cleanup.
func (p *progress) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
}

// update records the progress that a worker reports, and returns an error if the worker is overdue.
func (p *progress) update(step int64, left time.Duration) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.due.IsZero() {
		return nil
	}
	now := time.Now()
	if step != 0 && step != p.step {
		p.step, p.due = step, now.Add(min(max(left, 0), maxStepTimeout)+stepGrace)
	}
	if end := p.due.Add(cleanupTimeout); p.stopped && step != 0 && end.Before(p.end) {
		p.end, p.stopped = end, false
	}
	switch {
	case now.After(p.end):
		return fmt.Errorf("%w: it should have finished %s ago", errOverdue, now.Sub(p.end).Round(time.Second))
	case now.After(p.due):
		return fmt.Errorf("%w: its step passed its deadline %s ago (is a disk or a network file system hanging?)",
			errOverdue, now.Sub(p.due.Add(-stepGrace)).Round(time.Second))
	}
	return nil
}

// extendDeadlines gives the worker back the time during which the controller was blocked on its own output.
func (p *progress) extendDeadlines(since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.due.IsZero() {
		return
	}
	waited := time.Since(since)
	p.due, p.end = p.due.Add(waited), p.end.Add(waited)
}
