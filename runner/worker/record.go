package worker

import (
	"context"
	"errors"
	"time"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

// recordLimit is how long the record of a run may take. The controller waits for the worker.
const recordLimit = 2 * time.Second

// note remembers whether a reply tells of work that was left undone.
func (s *session) note(ctx context.Context, r wire.Reply) {
	var failure *runner.Failure
	switch {
	case r.Done != nil:
		failure = r.Done.Failure
	case r.Surveyed != nil:
		failure = r.Surveyed.Failure
	}
	switch {
	case failure == nil:
	case failure.Kind == runner.KindRefused:
		s.refused = true
	case failure.Kind == runner.KindInterrupted:
		s.undone = s.undone || errors.Is(context.Cause(ctx), errGone)
	default:
		s.undone = true
	}
}

// record tells the roles that keep it what this run was. If one of them fails, the run does not.
func (s *session) record() {
	if s.setup == nil || s.setup.Check || s.setup.Shows || s.setup.TasksOnly {
		return
	}
	if !s.worked || s.refused && !s.undone && s.engine.Changed == 0 {
		return // what the run before left is still so
	}
	ctx, cancel := context.WithTimeout(context.Background(), recordLimit)
	defer cancel()
	last := runner.LastRun{User: s.setup.User, Playbook: s.setup.Playbook, Suffix: s.suffix, Ended: time.Now(), Changed: s.engine.Changed, Failed: s.undone || s.refused}
	for _, entry := range s.worker.Registry {
		if recorder, ok := entry.New().(runner.Recorder); ok {
			_ = recorder.Record(ctx, s.worker.Host, last)
		}
	}
}
