package service

import (
	"cmp"
	"context"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/internal/status/unitstatus"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// Status reports the running version and the service's health.
func (s Service) Status(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	status, err := unitstatus.DownAs(ctx, o, s.Title, s.Unit.Name, s.Fault)
	if err != nil {
		return status, err
	}
	if len(status.Findings) > 0 {
		status.AddFindings(s.explainDown(ctx, o, status.Findings[0])...)
		return status, nil
	}
	unhealthy := s.describeRunning(ctx, o, &status)
	status.AddFindings(unitstatus.MissingFiles(ctx, o, s.Title, s.Files...)...)
	if s.Causes == nil {
		return status, s.Fault.Wrap(unhealthy)
	}
	causes, err := s.Causes(ctx, o, unhealthy)
	status.AddFindings(causes...)
	return status, s.Fault.Wrap(cmp.Or(unhealthy, err))
}

// explainDown returns why the service is not running, as far as that can be seen.
func (s Service) explainDown(ctx context.Context, o *runner.Observer, down runner.Finding) []runner.Finding {
	if down.Kind == runner.FaultNotInstalled {
		return nil
	}
	if missing := unitstatus.MissingFiles(ctx, o, s.Title, s.Files...); len(missing) > 0 {
		return missing
	}
	if present, _ := s.isPresent(ctx, o); !present { // data that cannot be read is as good as none
		down.Code, down.Kind = fault.DataMissing, runner.FaultCause
		return []runner.Finding{down.Cure(s.Title+" on "+o.Host.Name+" has no data",
			advice.Say("if its disk is missing, mount it; then, to add the member again, ").Run("site.yml"))}
	}
	if !s.Unit.NoBlock || s.Causes == nil || down.Settles == 0 {
		return nil
	}
	// Its start waits for other hosts. The error would only repeat that it is not up.
	causes, _ := s.Causes(ctx, o, &down.Problem)
	return causes
}

// describeRunning adds the facts and leftovers of a running service, and returns an error if it is unhealthy.
func (s Service) describeRunning(ctx context.Context, o *runner.Observer, status *runner.Status) (err error) {
	if s.Facts != nil {
		if status.Facts, err = s.Facts(ctx, o); err != nil {
			return err
		}
	}
	version, err := s.runningVersion(ctx, o)
	if err != nil {
		return err
	}
	status.Add(runner.FactVersion, versions.Upstream(version))
	due, err := s.restartDue(ctx, o)
	if err != nil {
		return err
	}
	status.AddValues(details.FactRestartDue, due, values.Figure("restart_due", 1))
	if err := s.addLeftovers(ctx, o, status); err != nil {
		return err
	}
	if s.Well == nil {
		return nil
	}
	return s.Well(ctx, o)
}

// addLeftovers reports what an interrupted run left behind: files that the service has not reloaded.
func (s Service) addLeftovers(ctx context.Context, o *runner.Observer, status *runner.Status) error {
	unread, _, err := s.Running().Stale(ctx, o)
	if err != nil {
		return err
	}
	if len(unread) > 0 {
		status.AddFindings(observe.DescribeUnread(s.Title, unread))
	}
	return nil
}
