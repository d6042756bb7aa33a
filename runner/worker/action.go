package worker

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/engine"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// defaultSettleTime is how long to wait for an action's gate to pass after the action, unless Action.Settle is set.
const defaultSettleTime = 2 * time.Minute

// prepareAction finds an action and prepares it to run.
func (s *session) prepareAction(a wire.Action) (runner.Action, *runner.Target, error) {
	role, target, err := s.prepareTarget(a.Role, a.Name)
	if err != nil {
		return runner.Action{}, nil, err
	}
	action, ok := runner.ActionOf(role, a.Name)
	if !ok {
		return runner.Action{}, nil, fmt.Errorf("role %s has no action %s", a.Role, a.Name)
	}
	if restartsService(action) {
		action = guardRestart(action, s.findStartGate(role, target.View))
	}
	return action, target, nil
}

// wantsAction reports whether the action has anything to do on this host.
func (s *session) wantsAction(a wire.Action) bool {
	role, known := s.roles[a.Role]
	return !known || runner.WantsAction(role, a.Name, s.roleView(a.Role)) && !s.isParkedFor(a.Role, a.Name)
}

// surveyAction reports whether this host needs an action. It also returns the host's rank, which orders the hosts.
func (s *session) surveyAction(ctx context.Context, a wire.Action) wire.Surveyed {
	result, err := s.readSurveyOnceSettled(ctx, a)
	if err == nil && result.Why != "" && !a.Next {
		result.Refused = s.checkEarlyGate(ctx, a)
	}
	if err != nil {
		result = s.failedSurvey(ctx, a, result, err)
	}
	result.Why = s.engine.Masked(result.Why)
	return result
}

// readSurveyOnceSettled gives the services a moment after a rolling step. Patroni, for one, does not answer until it
// has reconnected to a restarted etcd.
//
// Bounded: a service reconnects to etcd.
func (s *session) readSurveyOnceSettled(ctx context.Context, a wire.Action) (result wire.Surveyed, err error) {
	err = poll.Retry(ctx, modules.Pause, time.Second, shortSettleTime, func() (bool, error) {
		result, err = s.readSurvey(ctx, a)
		return err != nil && a.After && !s.setup.Check && !runner.IsRefused(err), err
	})
	return result, err
}

// probeActions returns wire.Done.Idle. An error is left to the action's own survey, which reports it.
func (s *session) probeActions(ctx context.Context, actions []wire.Action) (idle []string) {
	for _, a := range actions {
		result, err := s.readSurvey(ctx, a)
		if err != nil {
			break
		}
		if result.Why != "" {
			break
		}
		digest := ""
		if len(result.Alike) > 0 {
			digest = fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", result.Alike)))
		}
		idle = append(idle, digest)
	}
	return idle
}

func (s *session) readSurvey(ctx context.Context, a wire.Action) (wire.Surveyed, error) {
	var result wire.Surveyed
	if !s.wantsAction(a) {
		return result, nil
	}
	err := engine.Guard(func() error {
		action, target, err := s.prepareAction(a)
		if err != nil {
			return err
		}
		if action.Alike != nil {
			err = s.engine.Look(ctx, "reading the values that must match on all hosts", func(ctx context.Context) (err error) {
				result.Alike, err = action.Alike(ctx, target.Observer)
				return err
			})
			if err != nil {
				return err
			}
		}
		result.Why, err = s.checkDue(ctx, action, target.Observer)
		if err != nil || result.Why == "" || action.Rank == nil {
			return err
		}
		return s.engine.Look(ctx, "determining this host's rank", func(ctx context.Context) (err error) {
			result.Rank, err = action.Rank(ctx, target.Observer)
			return err
		})
	})
	return result, err
}

// failedSurvey returns the reply to send when the host cannot determine whether it needs an action.
func (s *session) failedSurvey(ctx context.Context, a wire.Action, result wire.Surveyed, err error) wire.Surveyed {
	if !s.engine.Excuses(a.Role) || ctx.Err() != nil {
		result.Failure = s.engine.Fail(ctx, a.Role, a.Name, "check whether "+a.Name+" is due", err)
		return result
	}
	// The cause may be a change that check mode did not apply, so show the action as skipped.
	s.engine.Tell(runner.Event{
		Event: runner.EventStep, Role: a.Role, Action: a.Name, Step: a.Name, State: runner.Skipped,
		Why: "unknown until the steps above are applied",
	})
	return wire.Surveyed{}
}

// checkEarlyGate runs the action's precondition check (Action.Early) and returns its failure, if any.
func (s *session) checkEarlyGate(ctx context.Context, a wire.Action) *runner.Failure {
	var err error
	_ = engine.Guard(func() error {
		action, target, notFound := s.prepareAction(a)
		// With --local (setup.Wait), skip the check: the action waits for its preconditions instead of failing.
		if notFound != nil || action.Early == nil || s.setup.Wait {
			return notFound
		}
		err = s.engine.Look(ctx, "the gate before "+a.Name, func(ctx context.Context) error { return action.Early(ctx, target.Observer) })
		return nil
	})
	if err == nil {
		return nil
	}
	return s.engine.Failure(runner.Refusing("gate before %s: %w", a.Name, err))
}

func (s *session) checkDue(ctx context.Context, action runner.Action, o *runner.Observer) (why string, err error) {
	if action.Due == nil {
		return "asked for", nil
	}
	err = s.engine.Look(ctx, "checking whether it is due", func(ctx context.Context) (err error) {
		why, err = action.Due(ctx, o)
		return err
	})
	return why, err
}

// runAction runs an action if the host still needs it. An action marked OneByOne runs only while this host holds the
// cluster's maintenance lock.
func (s *session) runAction(ctx context.Context, a wire.Action) wire.Done {
	if a.Costs != nil {
		return wire.Done{Costs: s.estimateCosts(ctx, a.Costs.Changes)}
	}
	if !s.wantsAction(a) {
		return wire.Done{}
	}
	ended := s.engine.Ended
	err := engine.Guard(func() error {
		action, target, err := s.prepareAction(a)
		if err != nil {
			return err
		}
		if action.Show != nil && (action.Do == nil || a.IsQuery) {
			return s.reportStatus(ctx, a, action, target.Observer)
		}
		if s.setup.Shows {
			return fmt.Errorf("the action %s makes changes, but this run is read-only", a.Name)
		}
		ctx := s.engine.ShowGauges(ctx, a.Role, a.Name)
		if !s.needsMaintenanceLock(a.Role, action, target) {
			return s.runIfDue(ctx, a, action, target)
		}
		rounds.End(ctx) // drop cached reads: a service interruption must be based on fresh data
		keeper, _ := findRole[platform.TurnKeeper](s)
		if keeper == nil {
			return runner.Refusing("%s %s interrupts a service, so it needs the maintenance lock", a.Role, a.Name).
				Because("no role in this cluster provides one").Next("add a role that does, such as etcd")
		}
		queued := s.box.progress.begin(lockWaitTimeout)
		held, turn, err := keeper.TakeTurn(ctx, target, s.worker.Host, a.Role+" "+a.Name, a.Rank)
		queued()
		if err != nil {
			return err
		}
		s.engine.Confirm = turn.Confirm
		defer func() {
			s.engine.Confirm = nil
			turn.Release()
		}()
		return engine.Cause(held, s.runIfDue(held, a, action, target))
	})
	if err != nil {
		return s.failAction(ctx, a, err)
	}
	if s.engine.Ended == ended { // an action without steps still gets one line of output
		s.reportUnchanged(a, "")
	}
	return wire.Done{}
}

// failAction reports an action's error, or leaves that to the controller if it lists the risks of all hosts together.
func (s *session) failAction(ctx context.Context, a wire.Action, err error) wire.Done {
	// A check that was stopped found no risk.
	if risks := override.FindSole(engine.Cause(ctx, err)); risks != nil && a.HoldsRisks {
		return wire.Done{Failure: s.engine.Failure(risks.WithoutOffer()), Overrides: risks.Options}
	}
	_, isChoice := errors.AsType[override.Choice](engine.Cause(ctx, err))
	if isChoice && a.WaivesChoices {
		s.engine.Tell(runner.Event{Event: runner.EventWarning, Role: a.Role, Action: a.Name,
			Why: "the next site.yml will be refused: " + err.Error()})
		return wire.Done{}
	}
	if isChoice && a.HoldsChoices {
		return wire.Done{Failure: s.engine.Failure(err), IsChoice: true}
	}
	return wire.Done{Failure: s.engine.Fail(ctx, a.Role, a.Name, a.Name, err)}
}

func (s *session) runIfDue(ctx context.Context, a wire.Action, action runner.Action, t *runner.Target) error {
	why, err := s.checkDue(ctx, action, t.Observer)
	if err != nil {
		return err
	}
	if why == "" {
		s.reportUnchanged(a, "nothing due")
		return nil
	}
	s.engine.Tell(runner.Event{Event: runner.EventStart, Role: a.Role, Action: a.Name, Step: a.Name, Why: why})
	if t.Check {
		s.previewGates(ctx, a, action, t)
		return action.Do(ctx, t)
	}
	return s.runWithGates(ctx, a, action, t)
}

// runWithGates runs an action, with its safety checks (gates) before and after.
func (s *session) runWithGates(ctx context.Context, a wire.Action, action runner.Action, t *runner.Target) error {
	first := action.Before
	if first == nil {
		first = action.Gate
	}
	if first != nil {
		// With --local, always allow the full settle time: another host may have just run its rolling step.
		before := time.Duration(0)
		switch {
		case a.Next || s.setup.Wait:
			before = settleTime(action)
		case a.After:
			before = min(shortSettleTime, settleTime(action))
		}
		if err := s.waitForGate(ctx, "gate before "+a.Name, before, a, first, t); err != nil {
			return runner.Refusing("gate before %s: %w", a.Name, err)
		}
	}
	if err := action.Do(ctx, t); err != nil || action.Gate == nil {
		return err
	}
	done := time.Now()
	if err := s.waitForGate(ctx, "gate after "+a.Name, settleTime(action), a, action.Gate, t); err != nil {
		return fmt.Errorf("the cluster is still unhealthy %s after %s: %w", time.Since(done).Round(time.Second), a.Name, err)
	}
	return nil
}

// shortSettleTime is how long a cluster may need to settle after a rolling step for another service.
const shortSettleTime = 30 * time.Second

type gateFunc func(ctx context.Context, o *runner.Observer) error

// previewGates warns in check mode if one of the action's safety checks would fail now.
func (s *session) previewGates(ctx context.Context, a wire.Action, action runner.Action, t *runner.Target) {
	for _, gate := range []gateFunc{action.Early, action.Before} {
		if gate == nil {
			continue
		}
		if err := s.engine.Look(ctx, "the gate before "+a.Name, func(ctx context.Context) error { return gate(ctx, t.Observer) }); err != nil {
			t.Warn("%s on %s would be refused now: %v", a.Name, t.Host.Name, err)
		}
	}
}

func settleTime(action runner.Action) time.Duration {
	if action.Settle == 0 {
		return defaultSettleTime
	}
	return action.Settle
}

func (s *session) reportUnchanged(a wire.Action, why string) {
	s.engine.Tell(runner.Event{Event: runner.EventStep, Role: a.Role, Action: a.Name, Step: a.Name, State: runner.Unchanged, Why: why})
}

// hostDownTimeout limits the wait for a gate while a host is completely unreachable. Waiting does not bring back a host
// that died during another host's rolling step.
const hostDownTimeout = time.Minute

// waitForGate repeats a safety check until it passes, or has stood still for the limit. The check runs at least once.
//
// Gauge: whichever the gate reports.
func (s *session) waitForGate(ctx context.Context, step string, limit time.Duration, a wire.Action, gate gateFunc,
	t *runner.Target) error {
	began := time.Now()
	lastAllUp := began // the last time that no host was known to be down
	endOnCause := s.watchForCause(a.Role, t.Observer)
	ctx, end := s.engine.AnnounceWait(ctx, a.Role, a.Name, step, "for the cluster to be healthy")
	defer end()
	wait := gauge.StartWait(ctx, limit)
	defer wait.Stop()
	for {
		err := s.engine.Look(wait.Attach(ctx), step, func(ctx context.Context) error { return gate(ctx, t.Observer) })
		if err == nil {
			end()
			s.engine.Tell(runner.Event{
				Event: runner.EventStep, Role: a.Role, Action: a.Name, Step: step,
				State: runner.Unchanged, MS: time.Since(began).Milliseconds(),
			})
			return nil
		}
		if !neterr.HostGone(err) {
			lastAllUp = time.Now()
		}
		isOver := errors.Is(wait.Err(), context.DeadlineExceeded)
		if isOver && limit > 0 && wait.HasGauge() {
			return fmt.Errorf("%w: %w", wait.Explain(), err)
		}
		if isOver || time.Since(lastAllUp) >= hostDownTimeout {
			return err
		}
		if cause := endOnCause(ctx, t.Reader); cause != nil {
			return cause
		}
		modules.Status(ctx, "%v; waiting up to %s", err, limit)
		if err := modules.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
}

// watchForCause returns a function that fails once the role's status shows that waiting is pointless.
func (s *session) watchForCause(role string, o *runner.Observer) func(context.Context, modules.Reader) error {
	status, _ := runner.ActionOf(s.roles[role], runner.ActionStatus)
	if status.Show == nil {
		return func(context.Context, modules.Reader) error { return nil }
	}
	return o.EndOnCause(status.Show)
}

// recordTimeout limits the time for recording a run, because the controller waits for the worker.
const recordTimeout = 2 * time.Second

// noteOutcome records whether a reply reports refused or unfinished work.
func (s *session) noteOutcome(ctx context.Context, r wire.Reply) {
	var failure *runner.Failure
	switch {
	case r.Done != nil:
		failure = r.Done.Failure
	case r.Surveyed != nil:
		failure = r.Surveyed.Failure
	}
	switch {
	case failure == nil:
	case failure.Kind == advice.KindRefused:
		s.refused = true
	case failure.Kind == advice.KindInterrupted:
		s.unfinished = s.unfinished || errors.Is(context.Cause(ctx), errGone)
	default:
		s.unfinished = true
	}
}

// recordRun passes a summary of this run to the Recorder roles. Their errors do not fail the run.
func (s *session) recordRun() {
	if s.setup == nil || s.setup.Check || s.setup.Shows || s.setup.TasksOnly {
		return
	}
	if !s.worked || s.refused && !s.unfinished && s.engine.Changed == 0 {
		return // the previous run's record is still accurate
	}
	ctx, cancel := context.WithTimeout(context.Background(), recordTimeout)
	defer cancel()
	last := runner.LastRun{User: s.setup.User, Playbook: s.setup.Playbook, Suffix: s.suffix, Ended: time.Now(),
		Changed: s.engine.Changed, Failed: s.unfinished || s.refused}
	for _, entry := range s.worker.Registry {
		if recorder, ok := entry.New().(platform.Recorder); ok {
			_ = recorder.Record(ctx, s.worker.Host, last)
		}
	}
}
