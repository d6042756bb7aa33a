package worker

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/engine"
	"github.com/pgrun/pgrun/runner/wire"
)

// shows tells the status of several roles. They all look at once, and are told in their order.
func (s *session) shows(ctx context.Context, r wire.Request) *runner.Failure {
	s.looks = map[actionName]*look{}
	defer func() { s.looks = nil }()
	var j *runner.Journal
	if !s.peer(s.setup.Host).Guest() { // each host reads it, so that none waits for another
		j = s.journal(ctx, false)
		s.park(s.parkedBy(j))
	}
	for _, a := range r.Show {
		_ = engine.Guard(func() error { // turn meets the same error, and reports it
			action, target, err := s.action(a)
			if err == nil && action.Show != nil && s.wants(a) {
				s.looks[actionName{a.Role, a.Name}] = s.look(ctx, a, action, target.Observer)
			}
			return err
		})
	}
	if r.Journal {
		s.showJournal(j)
	}
	for _, a := range r.Show {
		if failure := s.turn(ctx, a); failure != nil {
			return failure
		}
	}
	return nil
}

// actionName names an action of a role.
type actionName struct{ role, action string }

// look is a role's look at its service, which may still go on.
type look struct {
	done   chan struct{}
	status runner.Status
	broken error // a panic
}

// look begins one. If it fails, that is a fault of the service, and not of the run: the other roles are still asked.
func (s *session) look(ctx context.Context, a wire.Action, action runner.Action, o *runner.Observer) *look {
	l := &look{done: make(chan struct{})}
	go func() {
		defer close(l.done)
		l.broken = engine.Guard(func() error {
			err := s.engine.Look(ctx, "looking at "+a.Role, func(ctx context.Context) (err error) {
				l.status, err = action.Show(ctx, o)
				return err
			})
			if err != nil {
				l.status.Faults = append(l.status.Faults, err.Error())
			}
			return nil
		})
	}()
	return l
}

// show tells the status of a role.
func (s *session) show(ctx context.Context, a wire.Action, action runner.Action, o *runner.Observer) error {
	l := s.looks[actionName{a.Role, a.Name}]
	if l == nil {
		l = s.look(ctx, a, action, o)
	}
	if <-l.done; l.broken != nil {
		return l.broken
	}
	status := l.status
	event := runner.Event{Event: runner.EventStatus, Role: a.Role, Action: a.Name}
	for _, fact := range status.Facts {
		event.Step, event.Why = fact.Name, fact.Value
		s.engine.Tell(event)
	}
	for _, note := range status.Notes {
		s.engine.Tell(runner.Event{
			Event: runner.EventNote, Role: a.Role, Action: a.Name, Step: note.Subject, Why: note.Text, Figures: note.Figures,
		})
	}
	event.Step, event.State = "", runner.Failed
	for i, fault := range slices.Concat(status.Causes, status.Faults) {
		event.Why, event.Cause = fault, i < len(status.Causes)
		s.engine.Tell(event)
	}
	for _, other := range o.Watch.Clusters {
		for _, fault := range status.Others[other.Name] {
			event.Why, event.Cause, event.Cluster = fault, false, other.Name
			s.engine.Tell(event)
		}
	}
	return nil
}
