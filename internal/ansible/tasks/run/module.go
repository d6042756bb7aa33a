package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// runModule runs the task's module on this machine. It returns an error if the task's templates or keywords are
// invalid. A failure of the module itself is returned as a result, for the "failed_when" and "until" conditions to
// evaluate.
func (s *step) runModule(ctx context.Context, scope *variables.Scope) (tasks.Outcome, error) {
	args, err := s.task.Arguments(scope)
	if err != nil {
		return tasks.Outcome{}, err
	}
	call, err := s.newCall(ctx, scope)
	if err != nil {
		return tasks.Outcome{}, err
	}
	diff, badDiff := evalBool(scope, s.frame.Diff, true)
	limit, badLimit := evalSeconds(scope, s.frame.Timeout, 0)
	if err := cmp.Or(badDiff, badLimit); err != nil {
		return tasks.Outcome{}, err
	}
	spec, _ := s.catalog.Find(s.task.Module)
	m, err := spec.Decode(args, func(path string) string { return call.ExpandPath(ctx, path) })
	if err != nil {
		return errorOutcome(err), nil
	}
	bounded := ctx
	if !spec.Waits { // a change in progress must complete
		bounded = context.WithoutCancel(ctx)
	}
	if limit > 0 {
		var cancel context.CancelFunc
		bounded, cancel = context.WithTimeoutCause(bounded, limit, fmt.Errorf("timed out after %s", limit))
		defer cancel()
	}
	if s.Umask != nil {
		defer s.Umask(s.Umask(sessionUmask(bounded, s.Engine.Host, call.User)))
	}
	returned, err := m.Run(modules.WithStatus(bounded, s.unlessNoLog(s.status)), call)
	if spec.Waits && ctx.Err() != nil {
		return tasks.Outcome{}, context.Cause(ctx)
	}
	if _, is := errors.AsType[sourceError](err); is {
		return tasks.Outcome{}, err
	}
	if err != nil {
		return errorOutcome(err), nil
	}
	return s.toOutcome(returned, diff)
}

// unlessNoLog returns the callback, or a no-op if no_log is set.
func (s *step) unlessNoLog(callback func(string)) func(string) {
	if s.noLog {
		return func(string) {}
	}
	return callback
}

func (s *step) newCall(ctx context.Context, scope *variables.Scope) (*module.Call, error) {
	call := &module.Call{
		Host: s.Engine.Host, User: userdb.Account{Name: "root", Home: "/root"},
		Sources: sources{s, scope}, Controller: controller{s}, Hide: s.Engine.Mask.Add,
		Warn: s.unlessNoLog(func(what string) {
			s.warnings = append(s.warnings, what)
			s.Engine.Tell(runner.Event{Event: runner.EventWarning, Why: what})
		}),
	}
	s.warnings, s.filesStale = nil, s.Local
	value.Walk(s.task.Args, func(n *yaml.Node) { call.Written += n.Value + "\n" })
	user, badUser := s.effectiveUser(scope)
	check, badCheck := evalBool(scope, s.frame.CheckMode, s.Check)
	env, badEnv := s.renderEnvironment(scope)
	err := cmp.Or(badUser, badCheck, badEnv)
	if host, can := call.Host.(module.Impersonator); can && err == nil {
		call.Host, call.User, err = host.As(ctx, user)
	}
	call.Check, call.Env = check, env
	if user == s.Login {
		call.LoginEnv = s.LoginEnv
	}
	return call, err
}

func (s *step) renderEnvironment(scope *variables.Scope) ([]string, error) {
	all := value.Map()
	for _, level := range s.frame.Environment {
		n, err := scope.Render(level)
		if variables.IsUndefined(err) && s.task.Module == tasks.Setup {
			continue // the environment may use facts that this task has yet to gather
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

// toOutcome converts a module's result to data, and adds the summary and diff that are shown to the user.
func (s *step) toOutcome(returned module.Outcome, diff bool) (tasks.Outcome, error) {
	result, err := module.NodeOf(returned)
	if err != nil {
		return tasks.Outcome{}, err
	}
	outcome := tasks.Outcome{Result: value.Exact{Node: result}}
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
	if len(s.warnings) > 0 {
		value.Set(outcome.Result.Node, "warnings", value.Texts(s.warnings))
	}
	if n := s.describeDiff(returned.Common().Changes, diff && (s.Settings.Diff || s.frame.Diff != nil)); n != nil {
		value.Set(outcome.Result.Node, "diff", n)
	}
	return outcome, nil
}

// describeDiff returns the "diff" of a module's result, or nil. It has contents only in diff mode.
func (s *step) describeDiff(changes []*modules.Change, diffMode bool) *yaml.Node {
	diff := value.Set(value.Set(value.Map(), "before", value.Text("")), "after", value.Text(""))
	at := slices.IndexFunc(changes, func(c *modules.Change) bool { return diffMode && len(c.Before)+len(c.After) > 0 })
	if at >= 0 {
		value.Set(diff, "before", value.Text(string(changes[at].Before)))
		value.Set(diff, "after", value.Text(string(changes[at].After)))
	}
	switch name := s.task.Module; {
	case s.task.Show:
	case at < 0 && (name == "copy" || name == "template"):
		return value.List()
	case slices.Contains([]string{"copy", "template", "lineinfile", "blockinfile"}, name):
		return value.List(diff)
	case at >= 0, name == "file", name == "ini_file":
		return diff
	}
	return nil
}
