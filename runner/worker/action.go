package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/engine"
	"github.com/pgrun/pgrun/runner/wire"
)

// settle is how long an action's gate may take to pass after the action, unless
// the action sets another limit.
const settle = 2 * time.Minute

// action finds an action and prepares it to run.
func (s *session) action(a wire.Action) (runner.Action, *runner.Target, error) {
	role, target, err := s.target(a.Role, a.Name)
	if err != nil {
		return runner.Action{}, nil, err
	}
	action, ok := runner.ActionOf(role, a.Name)
	if !ok {
		return runner.Action{}, nil, fmt.Errorf("role %s has no action %s", a.Role, a.Name)
	}
	return action, target, nil
}

// wants reports whether the action has anything to do on this host.
func (s *session) wants(a wire.Action) bool {
	role, known := s.roles[a.Role]
	return !known || runner.WantsAction(role, a.Name, s.view(a.Role)) && !s.leftAlone(a.Role, a.Name)
}

// survey answers whether an action is due on this host, and with which rank.
func (s *session) survey(ctx context.Context, a wire.Action) wire.Surveyed {
	var result wire.Surveyed
	if !s.wants(a) {
		return result
	}
	err := engine.Guard(func() error {
		action, target, err := s.action(a)
		if err != nil {
			return err
		}
		if action.Alike != nil {
			err = s.engine.Look(ctx, "asking which values must be alike", func(ctx context.Context) (err error) {
				result.Alike, err = action.Alike(ctx, target.Observer)
				return err
			})
			if err != nil {
				return err
			}
		}
		result.Why, err = s.due(ctx, action, target.Observer)
		if err != nil || result.Why == "" || action.Rank == nil {
			return err
		}
		return s.engine.Look(ctx, "asking for this host's rank", func(ctx context.Context) (err error) {
			result.Rank, err = action.Rank(ctx, target.Observer)
			return err
		})
	})
	if err == nil && result.Why != "" && !a.Next {
		result.Refused = s.refusal(ctx, a)
	}
	if err != nil {
		result = s.unknown(ctx, a, result, err)
	}
	result.Why = s.engine.Masked(result.Why)
	return result
}

// unknown answers a survey that failed. In check mode the reason can be a step
// that was left out: then the action is shown as skipped.
func (s *session) unknown(ctx context.Context, a wire.Action, result wire.Surveyed, err error) wire.Surveyed {
	if !s.engine.Excuses(a.Role) || ctx.Err() != nil {
		result.Failure = s.engine.Fail(ctx, a.Role, a.Name, "check whether "+a.Name+" is due", err)
		return result
	}
	s.engine.Tell(runner.Event{
		Event: runner.EventStep, Role: a.Role, Action: a.Name, Step: a.Name, State: runner.Skipped,
		Why: "not known before the steps above are made",
	})
	return wire.Surveyed{}
}

// refusal returns why the action must not begin on this host although it is
// due. With --local there is none: the action waits for its gate instead.
func (s *session) refusal(ctx context.Context, a wire.Action) *runner.Failure {
	var err error
	_ = engine.Guard(func() error {
		action, target, notFound := s.action(a)
		if notFound != nil || action.Early == nil || s.setup.Wait {
			return notFound
		}
		err = s.engine.Look(ctx, "the gate before "+a.Name, func(ctx context.Context) error { return action.Early(ctx, target.Observer) })
		return nil
	})
	if err == nil {
		return nil
	}
	return s.engine.Failure(runner.Refuse("gate before %s: %w", a.Name, err))
}

func (s *session) due(ctx context.Context, action runner.Action, o *runner.Observer) (why string, err error) {
	if action.Due == nil {
		return "asked for", nil
	}
	err = s.engine.Look(ctx, "asking whether it is due", func(ctx context.Context) (err error) {
		why, err = action.Due(ctx, o)
		return err
	})
	return why, err
}

// turn carries out an action if it is still due. For a OneByOne action this
// host must first take the cluster's turn, and acts only while it holds it.
func (s *session) turn(ctx context.Context, a wire.Action) *runner.Failure {
	if !s.wants(a) {
		return nil
	}
	s.failed = a.Failed
	ended := s.engine.Ended
	err := engine.Guard(func() error {
		action, target, err := s.action(a)
		if err != nil {
			return err
		}
		if action.Show != nil {
			return s.show(ctx, a, action, target.Observer)
		}
		if s.setup.Shows {
			return fmt.Errorf("the action %s changes something, and this run only looks", a.Name)
		}
		if !action.OneByOne || target.Check {
			return s.act(ctx, a, action, target)
		}
		modules.EndRound(ctx) // what interrupts a service is decided on fresh answers alone
		keeper, _ := keeperOf[runner.TurnKeeper](s)
		if keeper == nil {
			return runner.Refuse("%s %s interrupts a service, so hosts must take turns, and this cluster has no role for that: the role etcd is one", a.Role, a.Name)
		}
		queued := s.box.doing.begin(queue)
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
		return engine.Cause(held, s.act(held, a, action, target))
	})
	if err != nil {
		return s.engine.Fail(ctx, a.Role, a.Name, a.Name, err)
	}
	if s.engine.Ended == ended { // an action without steps is still one line of the output
		s.unchanged(a, "")
	}
	return nil
}

func (s *session) act(ctx context.Context, a wire.Action, action runner.Action, t *runner.Target) error {
	why, err := s.due(ctx, action, t.Observer)
	if err != nil {
		return err
	}
	if why == "" {
		s.unchanged(a, "nothing due")
		return nil
	}
	s.engine.Tell(runner.Event{Event: runner.EventStart, Role: a.Role, Action: a.Name, Step: a.Name, Why: why})
	if t.Check {
		s.foretell(ctx, a, action, t)
		return action.Do(ctx, t)
	}
	return s.between(ctx, a, action, t)
}

// between carries an action out between its gates.
func (s *session) between(ctx context.Context, a wire.Action, action runner.Action, t *runner.Target) error {
	first := action.Before
	if first == nil {
		first = action.Gate
	}
	if first != nil {
		// With --local it is not known whether another host has just had its turn.
		before := time.Duration(0)
		switch {
		case a.Next || s.setup.Wait:
			before = settleTime(action)
		case a.After:
			before = min(moment, settleTime(action))
		}
		if err := s.pass(ctx, "gate before "+a.Name, before, a, first, t); err != nil {
			return runner.Refuse("gate before %s: %w", a.Name, err)
		}
	}
	if err := action.Do(ctx, t); err != nil || action.Gate == nil {
		return err
	}
	done := time.Now()
	if err := s.pass(ctx, "gate after "+a.Name, settleTime(action), a, action.Gate, t); err != nil {
		return fmt.Errorf("the cluster is not well %s after %s: %w", time.Since(done).Round(time.Second), a.Name, err)
	}
	return nil
}

// moment is how long a cluster may need after a turn for another service.
const moment = 30 * time.Second

type gateFunc func(ctx context.Context, o *runner.Observer) error

// foretell warns in check mode if a gate would refuse the action now.
func (s *session) foretell(ctx context.Context, a wire.Action, action runner.Action, t *runner.Target) {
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
		return settle
	}
	return action.Settle
}

func (s *session) unchanged(a wire.Action, why string) {
	s.engine.Tell(runner.Event{Event: runner.EventStep, Role: a.Role, Action: a.Name, Step: a.Name, State: runner.Unchanged, Why: why})
}

// goneFor is how long a gate is waited for while a host does not answer at all. One
// that dies in the turn of another does not come back by waiting.
const goneFor = time.Minute

// pass waits until the gate passes. It asks at least once.
func (s *session) pass(ctx context.Context, step string, limit time.Duration, a wire.Action, gate gateFunc, t *runner.Target) error {
	began, told := time.Now(), ""
	there := began // when no host was known to be gone
	for {
		err := s.engine.Look(ctx, step, func(ctx context.Context) error { return gate(ctx, t.Observer) })
		if err == nil {
			s.engine.Tell(runner.Event{
				Event: runner.EventStep, Role: a.Role, Action: a.Name, Step: step,
				State: runner.Unchanged, MS: time.Since(began).Milliseconds(),
			})
			return nil
		}
		if !modules.HostGone(err) {
			there = time.Now()
		}
		if time.Since(began) >= limit || time.Since(there) >= goneFor {
			return err
		}
		if status := fmt.Sprintf("%v; waits %s at most", err, limit); status != told {
			told = status
			s.engine.Tell(runner.Event{
				Event: runner.EventStart, Role: a.Role, Action: a.Name, Step: step, Why: status, MS: time.Since(began).Milliseconds(),
			})
		}
		if err := modules.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
}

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
	last := runner.LastRun{User: s.setup.User, Playbook: s.setup.Playbook, Suffix: s.suffix, Ended: time.Now(),
		Changed: s.engine.Changed, Failed: s.undone || s.refused}
	for _, entry := range s.worker.Registry {
		if recorder, ok := entry.New().(runner.Recorder); ok {
			_ = recorder.Record(ctx, s.worker.Host, last)
		}
	}
}
