package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
)

// Ansible's defaults for until.
const (
	defaultRetries = 3
	defaultDelay   = 5
)

// step is one execution of a task on this host.
type step struct {
	*play
	task     *tasks.Task
	at       location
	frame    tasks.Frame
	hostVars *yaml.Node

	name   string
	began  time.Time
	status func(string)
	noLog  bool
	ignore bool       // ignore_errors applies to its failure
	result *yaml.Node // set once the step has finished
	saved  savepoint

	ctx       context.Context // for the queries of templates
	warnings  []string        // of the module that has run last
	ranItems  []*yaml.Node    // the items that were not skipped
	asked     []string        // the places of the files that the host has asked for
	askedVars []string        // the same for hostvars
}

// run executes the task for each item, and reports the outcome.
func (s *step) run(ctx context.Context) error {
	s.ctx = ctx
	if err := s.refreshFiles(); err != nil {
		return err
	}
	scope := s.newScope(nil)
	s.name, s.began = taskName(s.task, scope), time.Now()
	s.applyNoLog(scope)
	if s.task.Includes() || s.task.Module == tasks.Meta {
		return s.runIncludeOrMeta(ctx)
	}
	var end func()
	s.status, end = s.Engine.Announce(s.frame.Role().FullName(), s.name)
	s.saveState()
	rest := s.Engine.Unbounded()
	outcome, err := s.runLoop(ctx)
	rest()
	end()
	if err != nil {
		return err
	}
	if err := s.takeEffect(outcome.Result.Node); err != nil {
		outcome = errorOutcome(err)
	}
	s.registerResult(outcome.Result.Node)
	return s.reportOutcome(outcome)
}

// takeEffect keeps facts and notifies by the result of the whole task, not of its items.
func (s *step) takeEffect(result *yaml.Node) error {
	if !hasFlag(result, "skipped") {
		s.noteRoleBegun()
	}
	switch loop := s.task.Loop; {
	case hasFlag(result, "failed"),
		loop != nil && !jinja.Truth(loop.Items): // Ansible runs with_items: "" once, and keeps nothing
		s.restoreState()
	case hasFlag(result, "changed"):
		for _, item := range s.ranItems {
			if err := s.notifyHandlers(item); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *step) noteRoleBegun() { s.RolesBegun = lists.AppendNew(s.RolesBegun, s.frame.Role().Identity) }

// taskName returns the rendered name of a task, or the raw name if rendering fails.
func taskName(t *tasks.Task, scope *variables.Scope) string {
	if t.Name == nil {
		return t.Module
	}
	name, _ := evalString(scope, t.Name)
	return cmp.Or(name, t.Name.Value, t.Module)
}

// applyNoLog hides the task's further output if no_log is true or cannot be evaluated.
func (s *step) applyNoLog(scope *variables.Scope) {
	hides, err := evalBool(scope, s.frame.NoLog, false)
	s.noLog = s.noLog || hides || err != nil
}

// loopItems returns the loop variables for each item, or a single nil if there is no loop. An error in the loop
// expression is ignored if a "when" condition skips the task anyway.
func (s *step) loopItems() ([]*yaml.Node, error) {
	if s.task.Loop == nil {
		return []*yaml.Node{nil}, nil
	}
	scope := s.newScope(nil)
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

// runLoop runs all items. It returns an error only if the run is stopped.
//
// Bounded: by the task's items.
func (s *step) runLoop(ctx context.Context) (tasks.Outcome, error) {
	items, err := s.loopItems()
	if err != nil {
		s.ignore, _ = evalBool(s.newScope(nil), s.frame.IgnoreErrors, false) // the first error is the one reported
		return errorOutcome(err), nil
	}
	if s.task.Loop == nil {
		return s.runItem(ctx, tasks.Link{Task: s.task.ID})
	}
	all := newLoopResults(s.task)
	for index, item := range items {
		scope := s.newScope(item)
		if pause, _ := evalSeconds(scope, s.task.Loop.Pause, 0); index > 0 { // an invalid pause counts as 0
			if err := modules.Pause(ctx, pause); err != nil {
				return all.Outcome, context.Cause(ctx)
			}
		}
		s.applyNoLog(scope)
		outcome, err := s.runItem(ctx, tasks.Link{Task: s.task.ID, Index: index, Item: value.Exact{Node: item}})
		if err != nil {
			return outcome, err
		}
		s.registerResult(outcome.Result.Node) // the next item sees it, even if it was skipped
		all.add(outcome, item, s.itemLabel(scope, item))
	}
	return all.summarize(), nil
}

// runItem runs the task for one loop item, with retries if the task has an "until" condition.
func (s *step) runItem(ctx context.Context, link tasks.Link) (tasks.Outcome, error) {
	if ctx.Err() != nil {
		return tasks.Outcome{}, context.Cause(ctx)
	}
	outcome, err := s.runWithRetries(ctx, link)
	if cause := context.Cause(ctx); cause != nil && (errors.Is(err, cause) || errors.Is(err, context.Canceled)) {
		return outcome, cause
	}
	if _, reboots := errors.AsType[*checkpoint](err); reboots {
		return outcome, err
	}
	if err != nil {
		outcome = errorOutcome(err)
	}
	if hasFlag(outcome.Result.Node, "failed") {
		// the task's own error is the one reported
		s.ignore, _ = evalBool(s.newScope(link.Item.Node), s.frame.IgnoreErrors, false)
	}
	return outcome, nil
}

func (s *step) runWithRetries(ctx context.Context, link tasks.Link) (tasks.Outcome, error) {
	scope := s.newScope(link.Item.Node)
	unmet, err := tasks.Unmet(scope, s.frame.When)
	if err != nil {
		return tasks.Outcome{}, err
	}
	if unmet != nil && s.resuming == nil {
		return skippedOutcome("when: "+unmet.Value, unmet), nil
	}
	s.ranItems = append(s.ranItems, link.Item.Node)
	if s.task.Until == nil && s.task.Retries == nil {
		return s.runAttempt(ctx, link, 0)
	}
	retries, badRetries := evalNumber(scope, s.task.Retries, defaultRetries)
	delay, badDelay := evalSeconds(scope, s.task.Delay, defaultDelay)
	if err := cmp.Or(badRetries, badDelay); err != nil {
		return tasks.Outcome{}, err
	}
	if retries < 1 {
		return s.runAttempt(ctx, link, 0)
	}
	return s.retryUntil(ctx, link, int(retries), delay)
}

// Bounded: by the task's retries.
func (s *step) retryUntil(ctx context.Context, link tasks.Link, retries int, delay time.Duration) (tasks.Outcome,
	error) {
	for attempt := 1; ; attempt++ {
		outcome, err := s.runAttempt(ctx, link, attempt)
		if err != nil {
			return outcome, err
		}
		result := outcome.Result.Node
		if hasFlag(result, "skipped") || s.task.Until == nil && !hasFlag(result, "failed") {
			return outcome, nil
		}
		unmet, err := tasks.Unmet(s.newScope(link.Item.Node), s.task.Until)
		if err != nil {
			return outcome, err
		}
		switch {
		case s.task.Until != nil && unmet == nil:
			return outcome, nil
		case attempt > retries:
			outcome.Why = fmt.Sprintf("the until condition is still false after %d attempts", attempt)
			value.Set(value.Set(result, "failed", value.Bool(true)), "attempts", value.Int(max(retries, 1)))
			return outcome, nil
		}
		s.status(fmt.Sprintf("attempt %d of %d", attempt+1, retries+1))
		if err := modules.Pause(ctx, delay); err != nil {
			return outcome, err
		}
	}
}

// runAttempt runs the module once, and applies changed_when and failed_when to its result.
func (s *step) runAttempt(ctx context.Context, link tasks.Link, attempt int) (tasks.Outcome, error) {
	if s.task.Module == tasks.Setup || attempt > 1 {
		s.gatherLeaderFact(ctx)
	}
	outcome, err := s.dispatchAction(ctx, link)
	if err != nil {
		return outcome, err
	}
	result := outcome.Result.Node
	if attempt > 0 {
		value.Set(result, "attempts", value.Int(attempt))
	}
	if s.registerResult(result); hasFlag(result, "skipped") {
		return outcome, nil
	}
	s.storeFacts(result, s.task.Module == tasks.SetFact)
	for i, conditions := range [][]*yaml.Node{s.task.ChangedWhen, s.task.FailedWhen} {
		if conditions == nil {
			continue
		}
		unmet, err := tasks.Unmet(s.newScope(link.Item.Node), conditions)
		if err != nil { // the module's result stays
			value.Set(result, []string{"changed_when_result", "failed_when_result"}[i], value.Text(err.Error()))
			value.Set(result, "failed", value.Bool(true))
			outcome.Why = err.Error()
			return outcome, nil
		}
		for _, key := range [][]string{{"changed"}, {"failed", "failed_when_result"}}[i] {
			value.Set(result, key, value.Bool(unmet == nil))
		}
	}
	return outcome, nil
}

func (s *step) dispatchAction(ctx context.Context, link tasks.Link) (tasks.Outcome, error) {
	scope := s.newScope(link.Item.Node)
	if s.task.Steers() {
		return s.runControlAction(scope)
	}
	to, err := evalString(scope, s.frame.DelegateTo)
	switch {
	case err != nil:
		return tasks.Outcome{}, err
	case s.task.Module == tasks.Reboot:
		return s.runReboot(ctx, scope, to)
	case to != "" && to != s.Host:
		return s.runOnDelegate(ctx, to, link)
	}
	return s.runModule(ctx, scope)
}

func evalNumber(scope *variables.Scope, keyword *yaml.Node, fallback float64) (float64, error) {
	written, err := evalString(scope, keyword)
	if err != nil {
		return 0, err
	}
	if written == "" {
		return fallback, nil
	}
	n, err := strconv.ParseFloat(written, 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not a number", written)
	}
	return n, nil
}

func evalSeconds(scope *variables.Scope, keyword *yaml.Node, fallback float64) (time.Duration, error) {
	n, err := evalNumber(scope, keyword, fallback)
	return time.Duration(n * float64(time.Second)), err
}
