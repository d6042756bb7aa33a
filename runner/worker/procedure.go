package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/engine"
	"github.com/pgrun/pgrun/runner/wire"
)

// keeperOf returns the first role of the host that is a T, and its name; "" for none.
func keeperOf[T any](s *session) (keeper T, name string) {
	for _, entry := range s.worker.Registry {
		if found, ok := s.roles[entry.Name].(T); ok {
			return found, entry.Name
		}
	}
	return keeper, ""
}

// journal returns the open journal of the cluster. It is nil also if the store does not answer: that
// may not exist yet, or this run may be the one that repairs it.
func (s *session) journal(ctx context.Context, quorum bool) (j *runner.Journal) {
	if keeper, role := keeperOf[runner.JournalKeeper](s); role != "" {
		_ = engine.Guard(func() (err error) {
			j, err = keeper.Journal(ctx, s.observer(role), quorum)
			return err
		})
	}
	return j
}

// procedure returns the procedure of a journal, and what it refuses other runs with; nil for nothing.
func (s *session) procedure(j runner.Journal) (runner.Procedure, *runner.Refusal) {
	for _, p := range s.worker.Registry.Procedures() {
		if p.Name == j.Procedure {
			return p, p.Refusal(s.view(""), j)
		}
	}
	return runner.Procedure{}, runner.Refusing("%s, and that has not ended", j.What).
		Because("this pgrun does not know the procedure %s", j.Procedure).
		Next("continue or undo it with the pgrun that began it")
}

// admit refuses a run that an open procedure does not admit.
func (s *session) admit(ctx context.Context, run wire.Intent) error {
	j := s.journal(ctx, false)
	if j == nil {
		return nil
	}
	var steps []runner.Step
	for _, a := range run.Actions {
		steps = append(steps, runner.Step{Role: a.Role, Action: a.Name})
	}
	hosts := slices.DeleteFunc(slices.Clone(s.peers), func(p runner.Peer) bool {
		return !slices.Contains(run.Hosts, p.Name)
	})
	p, refusal := s.procedure(*j)
	if refusal == nil || p.Admits(steps, hosts) {
		return nil
	}
	// Without a quorum the procedure can go neither on nor back, so the run that repairs the store must pass.
	if s.journal(ctx, true) == nil {
		return nil
	}
	return refusal
}

// showJournal tells of an open procedure. That is a fault until the cluster is whole again.
func (s *session) showJournal(ctx context.Context) {
	j := s.journal(ctx, false)
	if j == nil {
		return
	}
	s.engine.Tell(runner.Event{Event: runner.EventNote, Step: "procedure", Why: fmt.Sprintf(
		"%s is open at its step %s; %s began it", j.Procedure, j.Step, cmp.Or(j.Owner, "a former release of pgrun"),
	)})
	if _, refusal := s.procedure(*j); refusal != nil {
		s.engine.Tell(runner.Event{
			Event: runner.EventStatus, Role: j.Procedure, State: runner.Failed, Why: refusal.Error(), Cause: true,
		})
	}
}
