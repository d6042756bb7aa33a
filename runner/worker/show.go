package worker

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/engine"
	"github.com/pgrun/pgrun/runner/wire"
)

// reportStatuses checks the status of several roles in parallel and reports the results in order.
func (s *session) reportStatuses(ctx context.Context, r wire.Request) *runner.Failure {
	s.statusChecks = map[actionName]*statusCheck{}
	defer func() { s.statusChecks = nil }()
	var j *runner.Journal
	if !s.findPeer(s.setup.Host).Guest() { // each host reads the procedure state itself, so that none waits for another
		j = s.readProcedureState(ctx, false)
		s.setParked(s.parkedBy(j))
	}
	for _, a := range r.Show {
		_ = engine.Guard(func() error { // runAction hits the same error and reports it
			action, target, err := s.prepareAction(a)
			if err == nil && action.Show != nil && s.wantsAction(a) {
				s.statusChecks[actionName{a.Role, a.Name}] = s.startStatusCheck(ctx, a, action, target.Observer)
			}
			return err
		})
	}
	if r.Journal {
		s.reportProcedure(j)
	}
	for _, a := range r.Show {
		if failure := s.runAction(ctx, a); failure != nil {
			return failure
		}
	}
	return nil
}

// actionName names an action of a role.
type actionName struct{ role, action string }

// statusCheck is a role's check of its service. It may still be running.
type statusCheck struct {
	done     chan struct{}
	status   runner.Status
	panicErr error // a panic
}

// startStatusCheck starts a role's status check in the background. An error is shown as a fault of that role's service
// and does not stop the other checks.
func (s *session) startStatusCheck(ctx context.Context, a wire.Action, action runner.Action,
	o *runner.Observer) *statusCheck {
	l := &statusCheck{done: make(chan struct{})}
	go func() {
		defer close(l.done)
		l.panicErr = engine.Guard(func() error {
			err := s.engine.Look(ctx, "checking "+a.Role, func(ctx context.Context) (err error) {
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

// reportStatus reports the status of a role.
func (s *session) reportStatus(ctx context.Context, a wire.Action, action runner.Action, o *runner.Observer) error {
	l := s.statusChecks[actionName{a.Role, a.Name}]
	if l == nil {
		l = s.startStatusCheck(ctx, a, action, o)
	}
	if <-l.done; l.panicErr != nil {
		return l.panicErr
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
