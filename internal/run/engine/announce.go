package engine

import (
	"context"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	// announceAfter is the delay before a running step is announced, and the minimum interval between its status updates.
	announceAfter = time.Second
	// gaugeLifetime is how long a reading is shown in place of a newer status.
	gaugeLifetime = 10 * time.Second
)

// announcer reports that a step is running once it has taken a while, and again whenever its status or gauge changes.
type announcer struct {
	engine *Engine
	step   runner.Event
	began  time.Time
	timer  *time.Timer

	mu       sync.Mutex
	status   string
	progress gauge.Progress
	readAt   time.Time
	dirty    bool // the status has not been reported yet
	ended    bool
}

func (e *Engine) startAnnouncer(role, action, step string) *announcer {
	r := &announcer{engine: e, began: time.Now(), dirty: true,
		step: runner.Event{Event: runner.EventStart, Role: role, Action: action, Step: step}}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.timer = time.AfterFunc(announceAfter, r.tick)
	return r
}

func (r *announcer) tick() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended {
		return
	}
	if r.dirty {
		r.dirty = false
		event := r.step
		event.Why, event.MS = r.status, time.Since(r.began).Milliseconds()
		if r.progress.What != "" {
			event.Why, event.Figures = r.progress.String(), r.progress.Figures()
		}
		r.engine.Tell(event)
	}
	r.timer.Reset(announceAfter)
}

// attachTo returns a context whose statuses and gauges are announced.
func (r *announcer) attachTo(ctx context.Context) context.Context {
	return gauge.WithDisplay(modules.WithStatus(ctx, r.setStatus), r.setProgress)
}

// setLabel records what the step does, which is known only after its check.
func (r *announcer) setLabel(label modules.Label) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dirty = r.dirty || label != r.step.Label
	r.step.Label = label
}

// setStatus records the step's current status.
func (r *announcer) setStatus(status string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.progress.What != "" && time.Since(r.readAt) > gaugeLifetime {
		r.progress, r.dirty = gauge.Progress{}, true
	}
	r.dirty = r.dirty || status != r.status
	r.status = status
}

func (r *announcer) setProgress(p gauge.Progress) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dirty = r.dirty || p != r.progress
	r.progress, r.readAt = p, time.Now()
}

// stop ends the "running" events of a step. Call it before reporting the result, or a late event would make the step
// appear to run forever.
func (r *announcer) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	r.timer.Stop()
}

// Announce reports a task as running if it does not finish quickly. It repeats the report whenever the status changes.
func (e *Engine) Announce(role, step string) (status func(string), end func()) {
	r := e.startAnnouncer(role, "", step)
	return r.setStatus, r.stop
}

// AnnounceWait is like Announce, for a wait whose statuses and gauges are reported through the returned context.
func (e *Engine) AnnounceWait(ctx context.Context, role, action, step, object string) (_ context.Context, end func()) {
	r := e.startAnnouncer(role, action, step)
	r.setLabel(modules.VerbWait.Of(object))
	return r.attachTo(ctx), r.stop
}

// ShowGauges returns a context that shows the gauges which a role reports between its steps.
func (e *Engine) ShowGauges(ctx context.Context, role, action string) context.Context {
	var mu sync.Mutex
	shownAt := time.Now()
	return gauge.WithDisplay(ctx, func(p gauge.Progress) {
		mu.Lock()
		defer mu.Unlock()
		if p.What == "" || time.Since(shownAt) < announceAfter {
			return
		}
		shownAt = time.Now()
		e.Tell(runner.Event{
			Event: runner.EventStart, Role: role, Action: action, Step: p.What, Why: p.String(), Figures: p.Figures(),
		})
	})
}
