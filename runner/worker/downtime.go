package worker

import (
	"context"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/guard/foreign"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

func (s *session) readDowntime(ctx context.Context) *runner.Downtime {
	keeper, role := findRole[platform.DowntimeKeeper](s)
	if role == "" {
		return nil
	}
	return keeper.Downtime(ctx, s.worker.Host, s.setup.Cluster)
}

// answerSetup applies the setup. The answer includes a downtime, which saves every run a round trip to all hosts.
func (s *session) answerSetup(ctx context.Context, setup *wire.Setup) *wire.Ready {
	if err := s.applySetup(ctx, setup); err != nil {
		return &wire.Ready{Failure: s.engine.Failure(err)}
	}
	down := s.readDowntime(ctx)
	if down != nil && !down.Ending && !down.Removed {
		return &wire.Ready{Downtime: s.engine.Failure(down.Refusal)}
	}
	if !setup.Shows {
		s.foreign = s.refuseForeign(ctx)
	}
	return &wire.Ready{Downtime: s.engine.Failure(s.foreign), IsRemoved: down != nil && down.Removed && !down.Ending}
}

func (s *session) refuseForeign(ctx context.Context) error {
	return foreign.Refuse(ctx, s.worker.Host, s.setup.Cluster, s.findPeer(s.setup.Host))
}

// reportForeign reports whether the host is somebody else's, or was built with another pki.members, and adds that to
// the status. The roles would take its services for broken ones, and advise repairs.
func (s *session) reportForeign(ctx context.Context) bool {
	code, refusal := fault.ForeignHost, s.refuseForeign(ctx)
	if refusal == nil {
		code, refusal = fault.MembersTLSDiffers, foreign.RefuseOtherTransport(ctx, s.worker.Host, s.findPeer(s.setup.Host))
	}
	if refusal != nil {
		s.reportRefusal("", runner.Finding{Code: code, Layer: runner.LayerMachine, Kind: runner.FaultUnknown}, refusal)
	}
	return refusal != nil
}

// reportDowntime adds a downtime to the status, and reports whether it makes the status of the services pointless.
func (s *session) reportDowntime(ctx context.Context) bool {
	down := s.readDowntime(ctx)
	if down == nil {
		return false
	}
	class := runner.Finding{Code: fault.ProcedureUnfinished, Layer: runner.LayerProcedure, Kind: runner.FaultCause}
	if down.Stopped {
		class.Code, class.Stopped = fault.ClusterStopped, true
	}
	if down.Removed {
		class.Code, class.Layer = fault.HostRemoved, runner.LayerMachine
	}
	s.reportRefusal("", class, down.Refusal)
	return !down.Ending
}

// reportRefusal adds what keeps runs from starting to the status.
func (s *session) reportRefusal(role string, class runner.Finding, refusal error) {
	f := class.From(refusal)
	s.engine.Tell(runner.Event{
		Event: runner.EventStatus, Role: role, State: runner.Failed, Why: f.String(), Finding: f,
		Cause: f.Kind == runner.FaultCause,
	})
}
