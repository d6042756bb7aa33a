package run

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"gopkg.in/yaml.v3"
)

// module runs the task's module on this machine. Its error is one of the task's templates or keywords; what the
// module itself fails at is a result, which failed_when and until may judge.
func (s *step) module(ctx context.Context, scope *variables.Scope) (tasks.Outcome, error) {
	args, err := s.task.Arguments(scope)
	if err != nil {
		return tasks.Outcome{}, err
	}
	call, err := s.call(ctx, scope)
	if err != nil {
		return tasks.Outcome{}, err
	}
	diff, badDiff := flag(scope, s.frame.Diff, true)
	limit, badLimit := seconds(scope, s.frame.Timeout, 0)
	if err := cmp.Or(badDiff, badLimit); err != nil {
		return tasks.Outcome{}, err
	}
	spec, _ := s.catalog.Find(s.task.Module)
	m, err := spec.Decode(args, func(user string) string { return home(ctx, call, user) })
	if err != nil {
		return outcomeOf(err), nil
	}
	bounded := ctx
	if !spec.Waits { // a change that has begun is finished
		bounded = context.WithoutCancel(ctx)
	}
	if limit > 0 {
		var cancel context.CancelFunc
		bounded, cancel = context.WithTimeoutCause(bounded, limit, fmt.Errorf("not done after its timeout of %s", limit))
		defer cancel()
	}
	if s.Umask != nil {
		defer s.Umask(s.Umask(sessionUmask(bounded, s.Engine.Host, call.User)))
	}
	returned, err := m.Run(modules.WithStatus(bounded, s.loud(s.status)), call)
	if spec.Waits && ctx.Err() != nil {
		return tasks.Outcome{}, context.Cause(ctx)
	}
	if err != nil {
		return outcomeOf(err), nil
	}
	return s.outcome(returned, diff)
}

// loud returns a function that says nothing under no_log.
func (s *step) loud(say func(string)) func(string) {
	if s.noLog {
		return func(string) {}
	}
	return say
}

func (s *step) call(ctx context.Context, scope *variables.Scope) (*module.Call, error) {
	call := &module.Call{
		Host: s.Engine.Host, User: modules.Account{Name: "root", Home: "/root"},
		Sources: sources{s.play, scope}, Hide: s.Engine.Mask.Add,
		Warn: s.loud(func(what string) { s.Engine.Tell(runner.Event{Event: runner.EventWarning, Why: what}) }),
	}
	value.Walk(s.task.Args, func(n *yaml.Node) { call.Written += n.Value + "\n" })
	user, badUser := s.user(scope)
	check, badCheck := flag(scope, s.frame.CheckMode, s.Check)
	env, badEnv := s.environment(scope)
	err := cmp.Or(badUser, badCheck, badEnv)
	if host, can := call.Host.(module.Impersonator); can && err == nil {
		call.Host, call.User, err = host.As(ctx, user)
	}
	call.Check, call.Env = check, env
	return call, err
}

func (s *step) environment(scope *variables.Scope) ([]string, error) {
	all := value.Map()
	for _, level := range s.frame.Environment {
		n, err := scope.Render(level)
		if variables.IsUndefined(err) && s.task.Module == tasks.Setup {
			continue // it may name the facts that are being gathered
		}
		if err != nil {
			return nil, err
		}
		for _, vars := range tasks.Listed(n) {
			if !value.IsMap(vars) && vars.Value != "" && !variables.IsOmit(vars) {
				return nil, errors.New("environment must be a mapping (NAME: value)")
			}
			all = value.Join(all, vars)
		}
	}
	var env []string
	for name, n := range value.Pairs(all) {
		env = append(env, name.Value+"="+jinja.Str(n))
	}
	return env, nil
}

func home(ctx context.Context, call *module.Call, user string) string {
	if user == "" {
		return call.User.Home
	}
	accounts, _ := modules.Accounts(ctx, call.Host) // without them the path stays as it is
	for _, account := range accounts {
		if account.Name == user {
			return account.Home
		}
	}
	return ""
}

// outcome returns what a module has returned as data, with what the operator sees of it.
func (s *step) outcome(returned module.Outcome, diff bool) (tasks.Outcome, error) {
	var outcome tasks.Outcome
	text, err := json.Marshal(returned)
	if err != nil {
		return outcome, err
	}
	var summaries []string
	for _, change := range returned.Common().Changes {
		if change.Summary != "" {
			summaries = append(summaries, change.Summary)
		}
		if diff {
			outcome.Diff += s.Engine.Diff(change)
		}
	}
	if outcome.Why = strings.Join(summaries, "; "); returned.Common().Skipped {
		outcome.Why = returned.Common().Msg
	}
	return outcome, outcome.Result.UnmarshalJSON(text)
}
