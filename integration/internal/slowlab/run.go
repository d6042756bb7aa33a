//go:build integration || bench

package slowlab

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// Timeout is how long a gauge may stand still in these tests.
const Timeout = 15 * time.Second

// Variable shortens pgrun's standstill timeouts.
const Variable = "PGRUN_TEST_STANDSTILL"

// Run is a run of pgrun with short standstill timeouts, whose events can be read while it lasts.
type Run struct {
	*harness.Process
	mu     sync.Mutex
	events []Event
}

// Event is an event with the time of its arrival.
type Event struct {
	harness.Event
	At time.Time
}

// Start starts pgrun with JSON output.
func Start(t *testing.T, args ...string) *Run {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	r := &Run{Process: harness.Prepare(ctx, t, append(slices.Clone(args), "--output", "json")...)}
	r.Cmd.Env = append(r.Cmd.Env, Variable+"="+Timeout.String())
	r.Cmd.Stdout = io.MultiWriter(r.Cmd.Stdout, &harness.EventWriter{Do: func(e harness.Event) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.events = append(r.events, Event{e, time.Now()})
	}})
	r.Start(t)
	return r
}

// Select returns the events so far that match.
func (r *Run) Select(match func(Event) bool) []Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.events), func(e Event) bool { return !match(e) })
}

// Readings returns those of the gauges whose text contains what.
func (r *Run) Readings(what string) []Event {
	return r.Select(func(e Event) bool { return e.isStart() && e.Figures != nil && strings.Contains(e.Why, what) })
}

func (e Event) isStart() bool { return e.Event.Event == "start" }

// AwaitGauge returns at a gauge's first reading.
func (r *Run) AwaitGauge(t *testing.T, what string) {
	t.Helper()
	r.Await(t, "the gauge "+what, func() bool { return len(r.Readings(what)) > 0 })
}

// AwaitOutlasted returns once a gauge has risen, and has been shown for longer than the timeout. The caller can then
// lift its throttle, or freeze the work.
func (r *Run) AwaitOutlasted(t *testing.T, what string) {
	t.Helper()
	r.Await(t, "the gauge "+what+" rising for longer than the timeout", func() bool {
		all := r.Readings(what)
		if len(all) < 2 {
			return false
		}
		first, last := all[0], all[len(all)-1]
		return last.At.Sub(first.At) > Timeout+3*time.Second && last.Figures["done"] > first.Figures["done"]
	})
	all := r.Readings(what)
	t.Logf("%s", all[len(all)-1].Why)
}

// AwaitShownLong is AwaitOutlasted for a gauge without figures.
func (r *Run) AwaitShownLong(t *testing.T, what string) {
	t.Helper()
	shows := func(e Event) bool { return e.isStart() && strings.Contains(e.Why, what) }
	r.Await(t, what, func() bool { return len(r.Select(shows)) > 0 })
	r.Await(t, what+" for longer than the timeout", func() bool {
		all := r.Select(Event.isStart)
		return shows(all[len(all)-1]) && time.Since(r.Select(shows)[0].At) > Timeout+3*time.Second
	})
}

// AwaitWarning is WantStandstill for frozen work without which the run goes on.
func (r *Run) AwaitWarning(t *testing.T, what, cause string) {
	t.Helper()
	moved, done := time.Now(), int64(-1)
	r.Await(t, "the standstill of "+what, func() bool {
		return len(r.Select(func(e Event) bool {
			return strings.Contains(e.Why, what+" made no progress") && strings.Contains(e.Why, cause)
		})) > 0
	})
	for _, e := range r.Readings(what) {
		if e.Figures["done"] != done {
			moved, done = e.At, e.Figures["done"]
		}
	}
	harness.CheckGap(t, "the warning at a standstill", time.Since(moved), Timeout+5*time.Second)
}

// Await stops the test if the run ends before a condition holds.
func (r *Run) Await(t *testing.T, what string, isMet func() bool) {
	t.Helper()
	for began, tick := time.Now(), time.Tick(100*time.Millisecond); ; <-tick {
		hasEnded := len(r.Select(func(e Event) bool { return e.Event.Event == "recap" })) > 0
		if isMet() {
			return
		}
		if hasEnded || time.Since(began) > 4*time.Minute {
			_ = r.Cmd.Process.Kill()
			result := r.Wait(t)
			for _, e := range r.Select(Event.isStart) {
				t.Log(e.At.Format(time.TimeOnly), e.Host, e.Step, e.Why)
			}
			t.Fatalf("the run did not show %s:\n%s\n%s", what, harness.Tail(result.Stdout, 5000), result.Stderr)
		}
	}
}

// WantStandstill waits for a run whose work is frozen. It must exit with the code, name the causes, and have failed
// within the timeout since it began to show the last figure, with room for stopping the work.
func (r *Run) WantStandstill(t *testing.T, code int, causes ...string) harness.Result {
	t.Helper()
	moved := time.Now()
	result := r.Wait(t).Want(t, code).WantMentions(t, causes...)
	failures := r.Select(func(e Event) bool { return e.State == "failed" })
	if len(failures) == 0 {
		t.Fatalf("no step failed:\n%s", harness.Tail(result.Stdout, 5000))
	}
	done := int64(-1)
	for _, e := range r.Readings("") {
		if e.Host == failures[0].Host && e.At.Before(failures[0].At) && e.Figures["done"] != done {
			moved, done = e.At, e.Figures["done"]
		}
	}
	harness.CheckGap(t, "the failure at a standstill", failures[0].At.Sub(moved), Timeout+5*time.Second)
	return result
}
