package worker

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

// sendEvent sends an event. The run is logged at its first change, so that it is known even if it is cut off.
func (s *session) sendEvent(e runner.Event) {
	s.box.send(wire.Reply{Event: &e})
	if s.lock != nil {
		s.lock.noteStep(e)
	}
	if e.Event == runner.EventStep && e.State == runner.Changed {
		s.firstChange.Do(func() { s.logRun(time.Time{}) })
	}
}

// logRun writes a run that has changed something to journald, for `pgrun history`. An error does not fail the run.
func (s *session) logRun(ended time.Time) {
	// A delegate has no lock or no playbook. The host for which it acts logs the run.
	if s.setup == nil || s.setup.Check || s.setup.Shows || s.setup.Unlocked || s.setup.Playbook == "" ||
		s.worker.Host == nil {
		return
	}
	id := sha256.Sum256([]byte(s.setup.Owner))
	run := history.Run{
		ID: fmt.Sprintf("%x", id[:8]), Cluster: s.setup.Cluster, Playbook: s.setup.Playbook, User: s.setup.User,
		Login: s.worker.Login, Began: platform.Began(platform.WithBegan(context.Background(), s.began)), Ended: ended,
		Release: release.Number, IsFinished: s.isFinished,
	}
	if !ended.IsZero() {
		run.Changed, run.Failed = s.engine.Changed, s.unfinished || s.refused
	}
	ctx, cancel := context.WithTimeout(context.Background(), recordTimeout)
	defer cancel()
	_, _ = s.worker.Host.Exec(ctx, run.LogCommand())
}

// reportHistory runs only the actions that read the past, which a cluster has even while it is stopped.
func (s *session) reportHistory(ctx context.Context, actions []wire.Action) *runner.Failure {
	for _, a := range actions {
		if a.Name != history.Action && a.Name != history.ClockAction {
			continue
		}
		if failure := s.runAction(ctx, a).Failure; failure != nil {
			return failure
		}
	}
	return nil
}
