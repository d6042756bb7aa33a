package run

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
	"gopkg.in/yaml.v3"
)

// The positions of a task: the barrier before it, what it includes, and the barrier after it.
const (
	before = iota
	within
	after
)

// once reports whether one host runs the task for all.
func (s *step) once() bool {
	if s.task.Module == tasks.Meta {
		return value.Get(s.task.Args, "action").Value == tasks.MetaEndPlay
	}
	return tasks.Yes(s.frame.RunOnce) && s.task.Module != tasks.IncludeVars
}

func (s *step) delegates() bool { return s.frame.DelegateTo != nil && !s.task.Steers() }

// together runs the step, and waits for the other hosts before and after it where that is needed.
func (s *step) together(ctx context.Context) error {
	once, fatal := s.once(), tasks.Yes(s.frame.AnyErrorsFatal)
	runs, err := s.begin(ctx, once)
	if err != nil {
		return err
	}
	if runs {
		err = s.run(ctx)
	}
	_, leaves := errors.AsType[ended](err)
	switch {
	case err != nil && !isFailure(err) && (!leaves || !once):
		return err
	case once || fatal || s.delegates() || tasks.Yes(s.frame.Linear):
		return s.end(ctx, runs, err)
	}
	return err
}

// begin reports whether this host runs the step.
func (s *step) begin(ctx context.Context, once bool) (bool, error) {
	if !once && !s.delegates() && !s.Meets[s.task.ID] {
		return true, nil
	}
	met, err := s.meet(ctx, tasks.Meeting{Position: s.at.at(before).position, Begins: true})
	if err != nil {
		return false, err
	}
	s.hostVars, s.Batch, s.Hosts = met.HostVars, met.Batch, met.Hosts
	return met.First || !once, nil
}

// end tells the others how the step went, and takes what one of them has done for all.
func (s *step) end(ctx context.Context, ran bool, own error) error {
	once, fatal := s.once(), tasks.Yes(s.frame.AnyErrorsFatal)
	meeting := tasks.Meeting{Position: s.at.at(after).position, Fatal: fatal, Failed: isFailure(own) && (once || fatal)}
	if once {
		meeting.Result.Node = s.result
	}
	met, err := s.meet(ctx, meeting)
	if err != nil {
		return err
	}
	s.fatal = s.fatal || fatal && met.Failed != ""
	if !ran {
		own = s.takeOver(met)
	}
	if own == nil && met.Failed != "" {
		return s.failure(failed(met.Failed+" has failed (any_errors_fatal)"), nil)
	}
	return own
}

// takeOver keeps the result of a task that another host has run for all.
func (s *step) takeOver(met *tasks.Met) error {
	result := met.Result.Node
	if value.IsMap(result) {
		s.keep(result)
		for _, item := range tasks.Listed(value.Get(result, "results")) {
			s.gain(item)
		}
		s.gain(result)
	}
	switch {
	case met.Failed != "":
		return s.fail(failed(met.Failed + " has run it for all hosts, and failed"))
	case !value.IsMap(result):
		return s.fail(failed("the host that ran it for all has left the run"))
	case s.task.Module == tasks.Meta && !is(result, "skipped"):
		return ended(tasks.MetaEndPlay)
	}
	return nil
}

func (s *step) meet(ctx context.Context, m tasks.Meeting) (*tasks.Met, error) {
	defer s.Engine.Unbounded()()
	m.Task, m.State = s.task.ID, s.shared()
	body, _ := json.Marshal(m) // all of it can be written
	body, err := s.Ask(ctx, wire.AskMeet, body)
	if err != nil {
		return nil, err
	}
	met, err := tasks.Read[tasks.Met](body)
	if err != nil {
		return nil, err
	}
	if met.Stopped {
		return nil, &runner.FailureError{Kind: runner.KindInterrupted, Err: errors.New("the run was stopped")}
	}
	if met.Supplies != nil {
		s.Supplies = *met.Supplies
		s.Engine.Mask.Add(s.Hidden...)
	}
	s.Engine.Mask.Add(met.Hidden...)
	return met, nil
}

// delegate has another host run the module. That goes on when the run is stopped, as a step here would.
func (s *step) delegate(ctx context.Context, to string, link tasks.Link) (tasks.Outcome, error) {
	var outcome tasks.Outcome
	body, _ := json.Marshal(tasks.Delegation{To: to, Chain: s.at.in(link).chain, State: s.shared()}) // as above
	body, err := s.Ask(context.WithoutCancel(ctx), wire.AskDelegate, body)
	if err == nil {
		err = json.Unmarshal(body, &outcome)
	}
	if err != nil {
		return outcome, fmt.Errorf("delegate_to %s: %w", to, err)
	}
	if !value.IsMap(outcome.Result.Node) {
		return outcome, fmt.Errorf("delegate_to %s: it has sent no result", to)
	}
	if outcome.Why != "" {
		outcome.Why = "on " + to + ": " + outcome.Why
	}
	return outcome, nil
}

// forAnother runs the module of a task that another host has delegated to this one.
func (p *play) forAnother(ctx context.Context) *tasks.Outcome {
	defer p.Engine.Unbounded()()
	d := p.Delegated
	p.state = d.State
	s := &step{play: p, task: d.Task, frame: d.Frame, hostVars: d.HostVars, status: func(string) {}}
	scope := s.scope(nil)
	s.censor(scope)
	outcome, err := s.module(ctx, scope)
	if err != nil {
		outcome = outcomeOf(err)
	}
	return &outcome
}

// keep registers a result.
func (s *step) keep(result *yaml.Node) {
	if s.result = result; s.task.Register != "" {
		value.Set(s.state.Set.Node, s.task.Register, result)
	}
}

// gain takes the variables that a result of set_fact or setup has. Of set_fact only those count that it names.
func (s *step) gain(result *yaml.Node) {
	for key, n := range value.Pairs(value.Get(result, tasks.VarFacts)) {
		switch {
		case s.task.Module == tasks.Setup:
			value.Set(s.state.Facts.Node, key.Value, n)
		case s.task.Module == tasks.SetFact && (value.Get(s.task.Args, key.Value) != nil || s.task.ComputesNames()):
			value.Set(s.state.Set.Node, key.Value, n)
		}
	}
}
