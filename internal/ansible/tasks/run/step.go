package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/modules"
	"gopkg.in/yaml.v3"
)

// Ansible's defaults for until.
const (
	defaultRetries = 3
	defaultDelay   = 5
)

// step is a task on this host.
type step struct {
	*play
	task     *tasks.Task
	at       place
	frame    tasks.Frame
	hostVars *yaml.Node

	name   string
	began  time.Time
	status func(string)
	noLog  bool
	ignore bool       // its failure
	result *yaml.Node // when it has ended
}

// run carries out the task for each item, and tells how it went.
func (s *step) run(ctx context.Context) error {
	scope := s.scope(nil)
	s.name, s.began = title(s.task, scope), time.Now()
	s.censor(scope)
	if s.task.Includes() || s.task.Module == tasks.Meta {
		return s.steer(ctx)
	}
	var end func()
	s.status, end = s.Engine.Announce(s.frame.Role().Name, s.name)
	rest := s.Engine.Unbounded()
	outcome, err := s.loop(ctx)
	rest()
	end()
	if err != nil {
		return err
	}
	s.keep(outcome.Result.Node)
	return s.tell(outcome)
}

// title returns the name of a task. One that cannot be rendered is shown as it is written.
func title(t *tasks.Task, scope *variables.Scope) string {
	if t.Name == nil {
		return t.Module
	}
	name, _ := text(scope, t.Name)
	return cmp.Or(name, t.Name.Value, t.Module)
}

// censor keeps the task's output hidden from here on, also if no_log cannot be evaluated.
func (s *step) censor(scope *variables.Scope) {
	hides, err := flag(scope, s.frame.NoLog, false)
	s.noLog = s.noLog || hides || err != nil
}

// items returns the variables of each item; one nil without a loop. The list of a task that is skipped need not
// be defined.
func (s *step) items() ([]*yaml.Node, error) {
	if s.task.Loop == nil {
		return []*yaml.Node{nil}, nil
	}
	scope := s.scope(nil)
	items, err := s.task.Loop.Evaluate(scope)
	if err == nil {
		return items, nil
	}
	for _, condition := range s.frame.When {
		if unmet, _ := tasks.Unmet(scope, []*yaml.Node{condition}); unmet != nil {
			return nil, nil
		}
	}
	return nil, err
}

// loop returns an error only when the run is stopped.
func (s *step) loop(ctx context.Context) (tasks.Outcome, error) {
	items, err := s.items()
	if err != nil {
		s.ignore, _ = flag(s.scope(nil), s.frame.IgnoreErrors, false) // the first error is told
		return outcomeOf(err), nil
	}
	if s.task.Loop == nil {
		return s.item(ctx, tasks.Link{Task: s.task.ID})
	}
	all := newTally()
	for index, item := range items {
		scope := s.scope(item)
		if pause, _ := seconds(scope, s.task.Loop.Pause, 0); index > 0 { // one that is wrong is none
			if err := modules.Pause(ctx, pause); err != nil {
				return all.Outcome, context.Cause(ctx)
			}
		}
		s.censor(scope)
		outcome, err := s.item(ctx, tasks.Link{Task: s.task.ID, Index: index, Item: value.Data{Node: item}})
		if err != nil {
			return outcome, err
		}
		all.add(outcome, item, s.label(scope, item))
	}
	return all.sum(), nil
}

// item runs the task once, or until its condition holds.
func (s *step) item(ctx context.Context, link tasks.Link) (tasks.Outcome, error) {
	if ctx.Err() != nil {
		return tasks.Outcome{}, context.Cause(ctx)
	}
	outcome, err := s.attempts(ctx, link)
	if cause := context.Cause(ctx); cause != nil && (errors.Is(err, cause) || errors.Is(err, context.Canceled)) {
		return outcome, cause
	}
	if err != nil {
		outcome = outcomeOf(err)
	}
	if is(outcome.Result.Node, "failed") {
		s.ignore, _ = flag(s.scope(link.Item.Node), s.frame.IgnoreErrors, false) // the task's own error is told
		return outcome, nil
	}
	s.gain(outcome.Result.Node)
	if is(outcome.Result.Node, "changed") {
		if err := s.notify(s.scope(link.Item.Node)); err != nil {
			return outcomeOf(err), nil
		}
	}
	return outcome, nil
}

func (s *step) attempts(ctx context.Context, link tasks.Link) (tasks.Outcome, error) {
	scope := s.scope(link.Item.Node)
	unmet, err := tasks.Unmet(scope, s.frame.When)
	if err != nil {
		return tasks.Outcome{}, err
	}
	if unmet != nil {
		return skipped("when: "+unmet.Value, unmet), nil
	}
	if s.task.Until == nil && s.task.Retries == nil {
		return s.attempt(ctx, link, 0)
	}
	retries, badRetries := number(scope, s.task.Retries, defaultRetries)
	delay, badDelay := seconds(scope, s.task.Delay, defaultDelay)
	if err := cmp.Or(badRetries, badDelay); err != nil {
		return tasks.Outcome{}, err
	}
	return s.until(ctx, link, int(retries), delay)
}

func (s *step) until(ctx context.Context, link tasks.Link, retries int, delay time.Duration) (tasks.Outcome, error) {
	for attempt := 1; ; attempt++ {
		outcome, err := s.attempt(ctx, link, attempt)
		if err != nil {
			return outcome, err
		}
		result := outcome.Result.Node
		if is(result, "skipped") || s.task.Until == nil && !is(result, "failed") {
			return outcome, nil
		}
		unmet, err := tasks.Unmet(s.scope(link.Item.Node), s.task.Until)
		if err != nil {
			return outcome, err
		}
		switch {
		case s.task.Until != nil && unmet == nil:
			return outcome, nil
		case attempt > retries:
			outcome.Why = fmt.Sprintf("the condition of until does not hold after %d attempts", attempt)
			value.Set(value.Set(result, "failed", value.Bool(true)), "attempts", value.Int(max(retries, 1)))
			return outcome, nil
		}
		s.status(fmt.Sprintf("attempt %d of %d", attempt+1, retries+1))
		if err := modules.Pause(ctx, delay); err != nil {
			return outcome, err
		}
	}
}

// attempt runs the module, and lets changed_when and failed_when judge its result.
func (s *step) attempt(ctx context.Context, link tasks.Link, attempt int) (tasks.Outcome, error) {
	if s.task.Module == tasks.Setup || attempt > 1 {
		s.elect(ctx)
	}
	outcome, err := s.act(ctx, link)
	if err != nil {
		return outcome, err
	}
	result := outcome.Result.Node
	if attempt > 0 {
		value.Set(result, "attempts", value.Int(attempt))
	}
	if s.keep(result); is(result, "skipped") {
		return outcome, nil
	}
	for i, conditions := range [][]*yaml.Node{s.task.ChangedWhen, s.task.FailedWhen} {
		if conditions == nil {
			continue
		}
		unmet, err := tasks.Unmet(s.scope(link.Item.Node), conditions)
		if err != nil {
			return outcome, err
		}
		for _, key := range [][]string{{"changed"}, {"failed", "failed_when_result"}}[i] {
			value.Set(result, key, value.Bool(unmet == nil))
		}
	}
	return outcome, nil
}

func (s *step) act(ctx context.Context, link tasks.Link) (tasks.Outcome, error) {
	scope := s.scope(link.Item.Node)
	if s.task.Steers() {
		return s.action(scope)
	}
	to, err := text(scope, s.frame.DelegateTo)
	switch {
	case err != nil:
		return tasks.Outcome{}, err
	case to != "" && to != s.Host:
		return s.delegate(ctx, to, link)
	}
	return s.module(ctx, scope)
}

func number(scope *variables.Scope, keyword *yaml.Node, otherwise float64) (float64, error) {
	written, err := text(scope, keyword)
	if err != nil {
		return 0, err
	}
	if written == "" {
		return otherwise, nil
	}
	n, err := strconv.ParseFloat(written, 64)
	if err != nil {
		return 0, fmt.Errorf("%q is no number", written)
	}
	return n, nil
}

func seconds(scope *variables.Scope, keyword *yaml.Node, otherwise float64) (time.Duration, error) {
	n, err := number(scope, keyword, otherwise)
	return time.Duration(n * float64(time.Second)), err
}

// notify notes the handlers that a change calls for.
func (s *step) notify(scope *variables.Scope) error {
	for _, written := range s.frame.Notify {
		n, err := scope.Render(written)
		if err != nil {
			return err
		}
		for _, name := range tasks.Listed(n) {
			due := s.handlersOf(name.Value)
			if len(due) == 0 && !variables.IsOmit(name) && name.Value != "" {
				return fmt.Errorf("notify: the play has no handler %q", name.Value)
			}
			s.notified = slices.Concat(s.notified, due)
		}
	}
	return nil
}
