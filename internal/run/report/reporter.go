package report

import (
	"errors"
	"sync"

	"github.com/pgrun/pgrun/runner"
)

// Reporter receives the events of a run in order. Close ends the output and
// returns the first error of writing it. Both may be called from any goroutine.
type Reporter interface {
	Event(e runner.Event)
	Close() error
}

// Multi returns a reporter that passes every event to several others, in the
// same order. It drops events after the recap.
func Multi(reporters ...Reporter) Reporter { return &multi{reporters: reporters} }

type multi struct {
	mu        sync.Mutex
	reporters []Reporter
	ended     bool
}

func (m *multi) Event(e runner.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ended {
		return
	}
	m.ended = e.Event == runner.EventRecap
	for _, r := range m.reporters {
		r.Event(e)
	}
}

func (m *multi) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	var all []error
	for _, r := range m.reporters {
		all = append(all, r.Close())
	}
	return errors.Join(all...)
}
