package gauge

import (
	"context"
	"sync"
	"time"
)

// scope is a wait, step or request that takes note of the readings within it.
type scope struct {
	outer   *scope
	watch   *scope // of the Watch in whose work it lies
	show    func(Progress)
	onMoved func()

	mu      sync.Mutex
	movedAt time.Time
	last    Progress
	tracks  map[string]*track
}

type (
	scopeKey struct{}
	watchKey struct{}
)

func scopeOf(ctx context.Context) *scope {
	s, _ := ctx.Value(scopeKey{}).(*scope)
	return s
}

func (s *scope) enter(ctx context.Context) context.Context {
	s.outer, s.movedAt = scopeOf(ctx), time.Now()
	s.watch, _ = ctx.Value(watchKey{}).(*scope)
	return context.WithValue(ctx, scopeKey{}, s)
}

// WithDisplay returns a context whose readings go to show, and to no display around it. The zero Progress means that
// the work has ended.
func WithDisplay(ctx context.Context, show func(Progress)) context.Context {
	return (&scope{show: show}).enter(ctx)
}

// OnMoved returns a context that calls renew whenever work within it has moved.
func OnMoved(ctx context.Context, renew func()) context.Context {
	return (&scope{onMoved: renew}).enter(ctx)
}

// record takes note of a reading, and reports whether it has moved, here or in a scope further in.
func (s *scope) record(r Reading, hasMoved bool) (Progress, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t, isKnown := s.tracks[r.What]
	if !isKnown {
		if s.tracks == nil {
			s.tracks = map[string]*track{}
		}
		t = &track{origin: r.Done, done: r.Done, maxDone: r.Done, minLeft: r.Left()}
		s.tracks[r.What] = t
	}
	hasMoved = t.advance(r) || hasMoved
	// New work renews only the scopes to which it is new. Otherwise each poll would, since it has a timeout of its own.
	if hasMoved || !isKnown {
		s.movedAt = time.Now()
		if s.onMoved != nil {
			s.onMoved()
		}
	}
	s.last = t.meter.Add(r, time.Now()).CountFrom(t.origin)
	return s.last, hasMoved
}

func (s *scope) lastMove() time.Time {
	s.mu.Lock()
	at := s.movedAt
	s.mu.Unlock()
	if s.watch != nil {
		if watched := s.watch.lastMove(); watched.After(at) {
			return watched
		}
	}
	return at
}

func (s *scope) lastProgress() Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// clearDisplay tells the nearest display that the work has ended.
func (s *scope) clearDisplay() {
	for ; s != nil; s = s.outer {
		if s.show != nil {
			s.show(Progress{})
			return
		}
	}
}

// maxRestarts is how often work may start over without getting further, as a copy does that breaks at the same file.
const maxRestarts = 3

// track is the past of one gauge.
type track struct {
	meter                                 Meter
	origin, done, maxDone, minLeft, pulse int64
	restarts                              int
}

// advance reports whether the work has moved since the last reading.
func (t *track) advance(r Reading) bool {
	if r.IsBacklog {
		hasShrunk := r.Left() < t.minLeft
		t.minLeft = min(t.minLeft, r.Left())
		return hasShrunk
	}
	switch {
	case r.Done > t.maxDone:
		t.maxDone, t.restarts = r.Done, 0
	case r.Done < t.done/2: // a small step back is noise, such as a deleted file
		t.restarts++
	}
	hasMoved := r.Done > t.done || r.Pulse != 0 && t.pulse != 0 && r.Pulse != t.pulse
	t.done = r.Done
	if r.Pulse != 0 {
		t.pulse = r.Pulse
	}
	return hasMoved && t.restarts <= maxRestarts
}
