package run

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/run/wire"
)

// The positions within a task: the barrier before it, its included tasks, and the barrier after it.
const (
	before = iota
	within
	after
)

// isRunOnce reports whether one host runs the task on behalf of all hosts.
func (s *step) isRunOnce() bool {
	if s.task.Module == tasks.Meta {
		return value.Get(s.task.Args, "action").Value == tasks.MetaEndPlay
	}
	return tasks.Yes(s.frame.RunOnce) && s.task.Module != tasks.IncludeVars || s.task.Module == tasks.Pause
}

func (s *step) isDelegated() bool { return s.frame.DelegateTo != nil && !s.task.Steers() }

// readThrottle returns how many hosts may run the step at once, or 0 for all.
func (s *step) readThrottle() int {
	if s.frame.Throttle == nil || s.task.Steers() || s.isRunOnce() {
		return 0
	}
	limit, _ := strconv.Atoi(s.frame.Throttle.Value) // checked by the controller
	return limit
}

func (s *step) isFollowedByBarrier() bool {
	return s.isDelegated() || tasks.Yes(s.frame.Linear) || s.task.Module == tasks.Fetch || s.readThrottle() > 0
}

// runWithBarriers runs the step, and waits for the other hosts before and after it if necessary.
func (s *step) runWithBarriers(ctx context.Context) error {
	once, fatal := s.isRunOnce(), tasks.Yes(s.frame.AnyErrorsFatal)
	runs, err := s.waitBefore(ctx, once)
	if err != nil {
		return err
	}
	if runs {
		err = s.run(ctx)
	}
	_, exits := errors.AsType[metaExit](err)
	switch {
	case err != nil && !isFailure(err) && (!exits || !once):
		return err
	case once || fatal || s.isFollowedByBarrier():
		return s.waitAfter(ctx, runs, err)
	}
	return err
}

// waitBefore waits for the other hosts before the step, if necessary. It reports whether this host should run the step.
func (s *step) waitBefore(ctx context.Context, once bool) (bool, error) {
	if s.resuming != nil {
		s.hostVars = s.resuming.HostVars
		return true, nil
	}
	at := s.at.withPosition(before)
	if limit := s.readThrottle(); limit > 0 { // a barrier releases the hosts with the lowest position first
		at = at.withPosition(slices.Index(s.AllHosts, s.Host) / limit)
	} else if !once && !s.isDelegated() && !s.Meets[s.task.ID] {
		return true, nil
	}
	met, err := s.waitAtBarrier(ctx, tasks.Meeting{Position: at.position, Begins: true})
	if err != nil {
		return false, err
	}
	s.hostVars, s.Batch, s.Hosts = tasks.SpreadWithheld(met.HostVars), met.Batch, met.Hosts
	return met.First || !once, nil
}

// waitAfter sends the step's result to the controller and waits for the other hosts. For run_once, it adopts the result
// of the host that ran the step.
func (s *step) waitAfter(ctx context.Context, ran bool, own error) error {
	once, fatal := s.isRunOnce(), tasks.Yes(s.frame.AnyErrorsFatal)
	meeting := tasks.Meeting{Position: s.at.withPosition(after).position, Fatal: fatal, Failed: isFailure(own) &&
		(once || fatal)}
	if once {
		meeting.Result.Node = s.result
	}
	met, err := s.waitAtBarrier(ctx, meeting)
	if err != nil {
		return err
	}
	s.fatal = s.fatal || fatal && met.Failed != ""
	if !ran {
		own = s.adoptResult(met)
	}
	if own == nil && met.Failed != "" {
		return s.newFailure(failedOutcome(met.Failed+" has failed (any_errors_fatal)"), nil)
	}
	return own
}

// adoptResult stores the result of a run_once task that another host ran.
func (s *step) adoptResult(met *tasks.Met) error {
	result := met.Result.Node
	if value.IsMap(result) && tasks.Yes(s.frame.RunOnce) { // pause runs once without it, and registers only there
		s.registerResult(result)
	}
	if !hasFlag(result, "failed") {
		for _, item := range tasks.Listed(value.Get(result, "results")) {
			s.storeFacts(item, false)
		}
		s.storeFacts(result, false)
	}
	switch {
	case met.Failed != "":
		return s.reportRemoteFailure(failedOutcome(met.Failed + " ran this run_once task for all hosts, and it failed"))
	case !value.IsMap(result):
		return s.reportRemoteFailure(failedOutcome("the host that ran this run_once task left the run without a result"))
	case s.task.Module == tasks.Meta && !hasFlag(result, "skipped"):
		return metaExit(tasks.MetaEndPlay)
	}
	return nil
}

func (s *step) waitAtBarrier(ctx context.Context, m tasks.Meeting) (*tasks.Met, error) {
	defer s.Engine.Unbounded()()
	m.Task, m.State = s.task.ID, s.sharedState()
	body, _ := json.Marshal(m) // cannot fail
	body, err := s.Ask(ctx, wire.AskMeet, body)
	if err != nil {
		return nil, err
	}
	met, err := tasks.Read[tasks.Met](body)
	if err != nil {
		return nil, err
	}
	if met.Stopped {
		return nil, advice.KindInterrupted.Wrap(errors.New("the run was stopped"))
	}
	s.acceptSupplies(met)
	return met, nil
}

// runOnDelegate runs the module on another host. Like a local step, it is not interrupted when the run is stopped.
func (s *step) runOnDelegate(ctx context.Context, to string, link tasks.Link) (tasks.Outcome, error) {
	var outcome tasks.Outcome
	// cannot fail
	body, _ := json.Marshal(tasks.Delegation{To: to, Chain: s.at.withLink(link).chain, State: s.sharedState()})
	body, err := s.Ask(context.WithoutCancel(ctx), wire.AskDelegate, body)
	if err == nil {
		err = json.Unmarshal(body, &outcome)
	}
	if err != nil {
		return outcome, fmt.Errorf("delegate_to %s: %w", to, err)
	}
	if !value.IsMap(outcome.Result.Node) {
		return outcome, fmt.Errorf("delegate_to %s: the host returned no result", to)
	}
	if outcome.Why != "" {
		outcome.Why = "on " + to + ": " + outcome.Why
	}
	return outcome, nil
}

// runDelegated runs the module of a task that another host has delegated to this one.
func (p *play) runDelegated(ctx context.Context) *tasks.Outcome {
	defer p.Engine.Unbounded()()
	d := p.Delegated
	p.state = d.State
	s := &step{play: p, task: d.Task, frame: d.Frame, status: func(string) {}, ctx: ctx}
	s.hostVars = tasks.SpreadWithheld(d.HostVars)
	scope := s.newScope(nil)
	s.applyNoLog(scope)
	outcome, err := s.runModule(ctx, scope)
	if err != nil {
		outcome = errorOutcome(err)
	}
	return &outcome
}

// registerResult stores the step's result. If the task uses "register", it also sets that variable.
func (s *step) registerResult(result *yaml.Node) {
	if s.result = result; s.task.Register != "" {
		s.assignVariable(s.task.Register, result)
	}
}

// storeFacts stores the variables of a result, as far as the task may set them. isOwn says that it can be from no other
// host.
func (s *step) storeFacts(result *yaml.Node, isOwn bool) {
	isFact := s.task.Module != tasks.SetFact
	if cacheable := value.Get(s.task.Args, "cacheable"); cacheable != nil {
		isFact, _ = evalBool(s.newScope(nil), cacheable, false) // the task has rendered it before
	}
	facts := value.Get(result, tasks.VarFacts)
	if !isOwn {
		facts = value.Only(facts, s.task.MaySetFact)
	}
	for key, n := range value.Pairs(facts) {
		if isFact {
			value.Set(s.state.Facts.Node, key.Value, n)
		}
		if s.task.Module == tasks.SetFact {
			s.assignVariable(key.Value, n)
		}
	}
}
