package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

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

// park notes which hosts are kept out of service.
func (s *session) park(parked wire.Parked) {
	if slices.Equal(parked.Hosts, s.parked.Hosts) {
		return
	}
	s.parked, s.peers = parked, slices.Clone(s.peers)
	for i := range s.peers {
		s.peers[i].Parked = slices.Contains(parked.Hosts, s.peers[i].Name)
	}
}

func (s *session) parkedBy(j *runner.Journal) wire.Parked {
	if j == nil || len(j.Parked) == 0 {
		return wire.Parked{}
	}
	p, _ := s.procedure(*j)
	return wire.Parked{Hosts: j.Parked, Group: p.Occupies}
}

// leftAlone reports whether this host is parked, so that a role, or an action of it, leaves it alone.
func (s *session) leftAlone(role, action string) bool {
	entry, _ := s.worker.Registry.Find(role)
	if !slices.Contains(s.parked.Hosts, s.setup.Host) || entry.Group != s.parked.Group {
		return false
	}
	return s.worker.Registry.Scope(role, runner.Action{Name: action})&runner.AllHosts == 0
}

// admits answers whether the run may begin, and which hosts are parked. An intent without actions asks for those alone.
func (s *session) admits(ctx context.Context, run wire.Intent) {
	s.busy(ctx, func() wire.Reply {
		done := &wire.Done{}
		if j := s.journal(ctx, false); j != nil {
			done.Parked = s.parkedBy(j)
			if len(run.Actions) > 0 {
				done.Failure = s.engine.Failure(s.admit(ctx, j, run))
			}
		}
		return wire.Reply{Done: done}
	})
}

// needsParked refuses another procedure that needs all hosts while one is parked.
func (s *session) needsParked(p runner.Procedure, j *runner.Journal, steps []runner.Step) *runner.Refusal {
	if len(j.Parked) == 0 || !slices.ContainsFunc(steps, func(step runner.Step) bool {
		return s.worker.Registry.Scope(step.Role, runner.Action{Name: step.Action})&runner.AllHosts != 0
	}) {
		return nil
	}
	return runner.Refusing("this run needs all hosts, and %s keeps %s out of service", p.Name,
		strings.Join(j.Parked, ", ")).Next("end that first: %s", j.What)
}

// admit refuses a run that an open procedure does not admit.
func (s *session) admit(ctx context.Context, j *runner.Journal, run wire.Intent) error {
	var steps []runner.Step
	for _, a := range run.Actions {
		steps = append(steps, runner.Step{Role: a.Role, Action: a.Name})
	}
	hosts := slices.DeleteFunc(slices.Clone(s.peers), func(p runner.Peer) bool {
		return !slices.Contains(run.Hosts, p.Name)
	})
	p, refusal := s.procedure(*j)
	if refusal == nil {
		refusal = s.needsParked(p, j, steps)
	}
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
func (s *session) showJournal(j *runner.Journal) {
	if j == nil {
		return
	}
	s.engine.Tell(runner.Event{Event: runner.EventNote, Step: "procedure", Why: fmt.Sprintf(
		"%s is open at its step %s; %s began it", j.Procedure, j.Step, cmp.Or(j.Owner, "a former release of pgrun"),
	)})
	if len(j.Parked) > 0 {
		s.engine.Tell(runner.Event{Event: runner.EventNote, Step: "parked", Why: j.What})
	}
	if _, refusal := s.procedure(*j); refusal != nil {
		s.engine.Tell(runner.Event{
			Event: runner.EventStatus, Role: j.Procedure, State: runner.Failed, Why: refusal.Error(), Cause: true,
		})
	}
}
