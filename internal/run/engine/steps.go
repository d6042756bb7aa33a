package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// defaultChangeTimeout applies to changes that set no deadline.
const defaultChangeTimeout = 5 * time.Minute

// steps executes the steps of one role or action.
type steps struct {
	*Engine
	role   string
	action string
}

func (s *steps) Pending() bool { return s.Excuses(s.role) }

func (s *steps) Hide(values ...string) { s.Mask.Add(values...) }

func (s *steps) Skip(_ context.Context, step, why string) {
	s.reportResult(step, runner.Event{State: runner.Skipped, Why: why}, time.Now())
}

func (s *steps) SkipQuietly(step, why string) {
	s.reportResult(step, runner.Event{State: runner.Skipped, Why: why, Label: modules.Label{IsInternal: true}}, time.Now())
}

func (s *steps) Foresee(f modules.Foreseen) {
	if s.Preview != nil {
		s.Preview.Foresee(f)
	}
}

func (s *steps) Sign(ctx context.Context, request runner.SigningRequest) ([]byte, error) {
	rounds.End(ctx)
	if s.Signer == nil {
		return nil, platform.ErrUnsigned
	}
	return s.Signer(ctx, request)
}

func (s *steps) Reach(ctx context.Context) error {
	rounds.End(ctx)
	if s.Reacher == nil {
		return platform.ErrNobodyOutside
	}
	return s.Reacher(ctx)
}

func (s *steps) Hold(ctx context.Context) error { return s.runElsewhere(ctx, platform.ActionHold) }

func (s *steps) Release(ctx context.Context) error {
	return s.runElsewhere(ctx, platform.ActionRelease)
}

func (s *steps) Strike(ctx context.Context) error { return s.runElsewhere(ctx, platform.ActionStrike) }

func (s *steps) runElsewhere(ctx context.Context, action string) error {
	rounds.End(ctx)
	if s.Holder == nil {
		return platform.ErrNobodyHolds
	}
	return s.Holder(ctx, action)
}

func (s *steps) Again() { s.Engine.Again = true }

func (s *steps) EndRun() { s.Last = true }

func (s *steps) Offer(files []string) { s.Offered = files }

func (s *steps) Fetch(ctx context.Context, host string, number int) ([]byte, error) {
	if s.Fetcher == nil {
		return nil, platform.ErrNoRelay
	}
	return s.Fetcher(ctx, host, number)
}

func (s *steps) Plan(what advice.Text, outage time.Duration) {
	if outage == runner.EndlessOutage {
		s.sendEvent(runner.Event{Event: runner.EventPlan, Endless: true}.Saying(what))
		return
	}
	s.sendEvent(runner.Event{Event: runner.EventPlan, MS: outage.Milliseconds()}.Saying(what))
}

func (s *steps) Warn(what advice.Text) {
	s.sendEvent(runner.Event{Event: runner.EventWarning}.Saying(what))
}

func (s *steps) Report(done advice.Text, outage time.Duration) {
	s.sendEvent(runner.Event{Event: runner.EventReport, MS: outage.Milliseconds()}.Saying(done))
}

func (s *steps) ReportValues(done advice.Text, outage time.Duration, values runner.Values) {
	s.sendEvent(runner.Event{Event: runner.EventReport, MS: outage.Milliseconds()}.Saying(done).WithValues(values))
}

// Ensure checks a module and applies its change.
func (s *steps) Ensure(ctx context.Context, m modules.Module) error {
	began, step := time.Now(), m.String()
	running := s.startAnnouncer(s.role, s.action, step)
	defer running.stop()
	result, err := s.checkAndApply(running.attachTo(ctx), m, running)
	running.stop()
	if err != nil {
		return s.reportFailure(ctx, step, result.Label, err, began)
	}
	s.reportResult(step, result, began)
	return nil
}

// checkAndApply runs a module and returns the step's result. Stopping the run cancels a step that only waits. A step
// that is making a change continues until it ends or times out.
func (s *steps) checkAndApply(ctx context.Context, m modules.Module, running *announcer) (runner.Event, error) {
	var change *modules.Change
	err := s.Look(ctx, "checking the current state", func(ctx context.Context) (err error) {
		change, err = m.Check(ctx, s.Reader())
		return err
	})
	check := s.Preview != nil
	switch {
	case err != nil:
		return runner.Event{}, Cause(ctx, err)
	case change == nil:
		return runner.Event{State: runner.Unchanged}, nil
	case check && change.Waits:
		return s.wouldWait(change, labelChange(m, change)), nil
	}
	label := labelChange(m, change)
	diff := s.maskedDiff(change, s.Settings.forRole(s.role))
	result := runner.Event{State: runner.Changed, Why: change.Summary, Label: label, Diff: diff}
	switch {
	case check:
		s.pending.add(s.role, change)
		s.Preview.Foresee(change.Foresees)
		return result, nil
	case ctx.Err() != nil:
		return result, context.Cause(ctx)
	case change.Waits:
		result = runner.Event{State: runner.Unchanged, Why: change.Summary, Label: label}
	case s.Confirm != nil:
		if err := s.Confirm(ctx); err != nil {
			return result, err
		}
	}
	running.setLabel(label)
	err = s.applyChange(ctx, change)
	if left := (*modules.LeftError)(nil); errors.As(err, &left) {
		return runner.Event{State: runner.Skipped, Why: left.Why}, nil
	}
	return result, err
}

// labelChange returns the label of a module's change, with the defaults filled in.
func labelChange(m modules.Module, change *modules.Change) modules.Label {
	label := change.Label
	switch {
	case label.Verb != "":
		label.Object = cmp.Or(label.Object, m.String())
	case change.Waits:
		// The name may be a noun or a clause, and the quotes make a noun of both.
		label.Verb, label.Object = modules.VerbWait, `for "`+m.String()+`"`
	}
	return label
}

// wouldWait returns the check-mode result of a step that waits for a condition.
func (s *steps) wouldWait(change *modules.Change, label modules.Label) runner.Event {
	result := runner.Event{State: runner.Skipped, Why: "would wait: " + change.Summary, Label: label}
	switch {
	case s.pending.mayExplainFailure(s.role):
		s.pending.add(s.role, change)
	// No pending change would satisfy the condition, so report the step as changed.
	case change.Unmet:
		s.pending.add(s.role, change)
		result.State = runner.Changed
	}
	return result
}

func (s *steps) applyChange(ctx context.Context, change *modules.Change) error {
	rounds.End(ctx)
	limit := change.Deadline
	limit = cmp.Or(limit, defaultChangeTimeout)
	whole := ctx
	if !change.Waits {
		ctx = context.WithoutCancel(ctx)
	}
	defer s.beginOperation(limit)()
	late := fmt.Errorf("timed out after %s", limit)
	bounded, cancel := gauge.WithTimeout(ctx, limit, late)
	defer cancel()
	err := change.Apply(bounded, s.Host)
	if change.Waits {
		err = Cause(whole, err)
	}
	if err != nil && errors.Is(err, context.DeadlineExceeded) && context.Cause(bounded) == late {
		return fmt.Errorf("%w: %w", late, err)
	}
	return err
}

func (s *steps) reportFailure(ctx context.Context, step string, label modules.Label, err error, began time.Time) error {
	if cause := context.Cause(ctx); cause != nil && (errors.Is(err, context.Canceled) || errors.Is(err, cause)) {
		return cause // the step was canceled; it did not fail
	}
	failure := s.Failure(err)
	s.reportResult(step, runner.Event{State: runner.Failed, Label: label, Failure: failure}, began)
	return &stepError{err: err, failure: failure}
}

func (s *steps) reportResult(step string, result runner.Event, began time.Time) {
	result.Event, result.Step = runner.EventStep, step
	result.MS = time.Since(began).Milliseconds()
	s.sendEvent(result)
}

func (s *steps) sendEvent(event runner.Event) {
	event.Role, event.Action = s.role, s.action
	s.Tell(event)
}
