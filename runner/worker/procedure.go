package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/engine"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

// findRole returns the host's first role that implements T, and its name. The name is "" if there is no such role.
func findRole[T any](s *session) (keeper T, name string) {
	for _, entry := range s.worker.Registry {
		if found, ok := s.roles[entry.Name].(T); ok {
			return found, entry.Name
		}
	}
	return keeper, ""
}

// readProcedureState returns the state of the cluster's unfinished procedure, or nil if there is none. An unreachable
// etcd also yields nil, because this run may be about to create or repair etcd.
func (s *session) readProcedureState(ctx context.Context, quorum bool) (j *runner.Journal) {
	if keeper, role := findRole[platform.JournalKeeper](s); role != "" {
		_ = engine.Guard(func() (err error) {
			j, err = keeper.Journal(ctx, s.newObserver(role), quorum)
			return err
		})
	}
	return j
}

// findProcedure returns the unfinished procedure that j describes. It also returns the refusal for conflicting runs, or
// nil if the procedure no longer blocks them.
func (s *session) findProcedure(j runner.Journal) (runner.Procedure, *advice.Problem) {
	for _, p := range s.worker.Registry.Procedures() {
		if p.Name == j.Procedure {
			return p, p.Refusal(s.roleView(""), j)
		}
	}
	return runner.Procedure{}, runner.Refusing("%s, and that has not finished", j.What).
		Because("this version of pgrun does not know the procedure %s", j.Procedure).
		Next("resume it or roll it back with the pgrun version that started it")
}

// setParked records which hosts are kept out of service.
func (s *session) setParked(parked wire.Parked) {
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
	p, _ := s.findProcedure(*j)
	return wire.Parked{Hosts: j.Parked, Group: p.Occupies}
}

// isParkedFor reports whether a role or action must skip this host because a procedure keeps the host out of service.
func (s *session) isParkedFor(role, action string) bool {
	entry, _ := s.worker.Registry.Find(role)
	if !slices.Contains(s.parked.Hosts, s.setup.Host) || entry.Group != s.parked.Group {
		return false
	}
	return s.worker.Registry.Scope(role, runner.Action{Name: action})&runner.AllHosts == 0
}

// handleAdmit tells the controller whether an unfinished procedure blocks the run, and which hosts the procedure keeps
// out of service. If run has no actions, the reply only lists those hosts.
func (s *session) handleAdmit(ctx context.Context, run wire.Intent) {
	s.runAndReply(ctx, func() wire.Reply {
		done := &wire.Done{}
		if j := s.readProcedureState(ctx, false); j != nil {
			done.Parked = s.parkedBy(j)
			if len(run.Actions) > 0 {
				done.Failure = s.engine.Failure(s.checkRunAllowed(ctx, j, run))
			}
		}
		return wire.Reply{Done: done}
	})
}

// refuseIfParked returns a refusal if the run needs all hosts but an unfinished procedure keeps some out of service.
func (s *session) refuseIfParked(p runner.Procedure, j *runner.Journal, steps []runner.Step) *advice.Problem {
	if len(j.Parked) == 0 || !slices.ContainsFunc(steps, func(step runner.Step) bool {
		return s.worker.Registry.Scope(step.Role, runner.Action{Name: step.Action})&runner.AllHosts != 0
	}) {
		return nil
	}
	return runner.Refusing("this run needs all hosts, but %s keeps %s out of service", p.Name,
		strings.Join(j.Parked, ", ")).Because("%s", j.What).Next("finish that procedure first")
}

// checkRunAllowed refuses a run that the procedure in progress does not allow.
func (s *session) checkRunAllowed(ctx context.Context, j *runner.Journal, run wire.Intent) error {
	steps := lists.Map(run.Actions, func(a wire.Action) runner.Step { return runner.Step{Role: a.Role, Action: a.Name} })
	hosts := slices.DeleteFunc(slices.Clone(s.peers), func(p runner.Peer) bool {
		return !slices.Contains(run.Hosts, p.Name)
	})
	p, refusal := s.findProcedure(*j)
	if refusal == nil {
		refusal = s.refuseIfParked(p, j, steps)
	}
	if refusal == nil || p.Admits(steps, hosts) {
		return nil
	}
	// Without a quorum the procedure can neither resume nor roll back, so a run that repairs the store must be allowed.
	if s.readProcedureState(ctx, true) == nil {
		return nil
	}
	return refusal
}

// reportProcedure adds an unfinished procedure, such as a restore, to the cluster's status. The procedure is shown as a
// fault until the cluster is fully usable again.
func (s *session) reportProcedure(j *runner.Journal) {
	if j == nil {
		return
	}
	position := " at step " + j.Step
	// A procedure that never blocks other runs, such as an import, does not advance its step.
	p, refusal := s.findProcedure(*j)
	if len(p.Steps) > 0 && p.Steps[0].Whole {
		position = ""
	}
	s.engine.Tell(runner.Event{Event: runner.EventNote, Step: "procedure", Why: fmt.Sprintf(
		"%s is in progress%s; %s started it", j.Procedure, position, cmp.Or(j.Owner, "an earlier release of pgrun"),
	)})
	if len(j.Parked) > 0 {
		why := advice.Say(j.What)
		if p.Parking != nil {
			why = p.Parking(*j)
		}
		s.engine.Tell(runner.Event{Event: runner.EventNote, Step: "parked"}.Saying(why))
	}
	if refusal != nil {
		class := runner.Finding{Code: fault.ProcedureUnfinished, Layer: runner.LayerProcedure, Kind: runner.FaultCause}
		s.reportRefusal(j.Procedure, class, refusal)
	}
}
