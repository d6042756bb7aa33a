package worker

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

// shows tells the status of several roles.
func (s *session) shows(ctx context.Context, r wire.Request) *runner.Failure {
	if r.Journal {
		s.showJournal(ctx)
	}
	for _, a := range r.Show {
		if failure := s.turn(ctx, a); failure != nil {
			return failure
		}
	}
	return nil
}

// show tells the status of a role. A look that fails is a fault of the service, and not
// of the run: the other roles are still asked.
func (s *session) show(ctx context.Context, a wire.Action, action runner.Action, o *runner.Observer) {
	var status runner.Status
	err := s.engine.Look(ctx, "looking at "+a.Role, func(ctx context.Context) (err error) {
		status, err = action.Show(ctx, o)
		return err
	})
	if err != nil {
		status.Faults = append(status.Faults, err.Error())
	}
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
}
