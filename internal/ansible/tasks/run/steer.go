package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/argspec"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// maxIncludeDepth limits recursive includes.
const maxIncludeDepth = 1000

// runIncludeOrMeta runs an include or a meta task. Only failures and skipped includes appear in the output.
func (s *step) runIncludeOrMeta(ctx context.Context) error {
	if s.resuming != nil {
		return s.resumeIncludeOrMeta(ctx)
	}
	items, err := s.loopItems()
	if err != nil {
		return s.reportOutcome(errorOutcome(err))
	}
	s.registerResult(skippedOutcome("the condition is false", nil).Result.Node)
	bodies := make([]*tasks.Task, len(items)) // evaluate all conditions before any included task runs
	for index, item := range items {
		if bodies[index], err = s.resolveBody(s.newScope(item)); err != nil {
			return s.reportOutcome(errorOutcome(err))
		}
	}
	if !slices.ContainsFunc(bodies, func(body *tasks.Task) bool { return body != nil }) {
		if s.task.Module == tasks.Meta {
			return nil
		}
		return s.reportOutcome(skippedOutcome("the condition is false", nil))
	}
	s.registerResult(newResult(false))
	if s.task.Module == tasks.Meta {
		return s.runMeta(ctx)
	}
	s.noteRoleBegun()
	var included []includedBody
	for index, body := range bodies {
		if body != nil {
			included = append(included, includedBody{index, items[index], body})
			s.includeHandlers(body, s.locateBody(included[len(included)-1]))
		}
	}
	return s.runIncluded(ctx, included)
}

// includedBody holds the tasks that an include has chosen for one item.
type includedBody struct {
	Index int
	Item  *yaml.Node
	Body  *tasks.Task
}

func (s *step) locateBody(b includedBody) location {
	link := tasks.Link{Task: s.task.ID, Index: b.Index, Item: value.Exact{Node: b.Item}}
	inner := s.at.withPosition(within, b.Index, b.Body.ID).withLink(link)
	inner.Frame = s.at.Include(s.task).Item(b.Item)
	return inner
}

func (s *step) runIncluded(ctx context.Context, included []includedBody) error {
	for at, b := range included {
		err := s.runTask(ctx, b.Body, s.locateBody(b))
		if reboot, is := errors.AsType[*checkpoint](err); is {
			reboot.Includes = slices.Insert(reboot.Includes, 0, included[at:])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *step) runMeta(ctx context.Context) error {
	switch what := value.Get(s.task.Args, "action").Value; what {
	case tasks.MetaFlush:
		if s.at.handler {
			return s.reportOutcome(errorOutcome(errors.New("a handler cannot flush the handlers")))
		}
		return s.flushHandlers(ctx, s.at.withPosition(within))
	case tasks.MetaEndHost, tasks.MetaEndPlay:
		return metaExit(what)
	case tasks.MetaClearErrors:
		if len(s.Hosts) < len(s.AllHosts) {
			return s.reportOutcome(failedOutcome("clear_host_errors: in pgrun a host that has failed cannot rejoin the run: " +
				"put its task into a block with rescue"))
		}
	}
	return nil
}

// resolveBody returns the tasks to include, or nil if the "when" condition is false. For a meta task, it returns the
// task itself.
func (s *step) resolveBody(scope *variables.Scope) (*tasks.Task, error) {
	unmet, err := tasks.Unmet(scope, s.frame.When)
	switch {
	case err != nil:
		return nil, err
	case unmet != nil:
		return nil, nil
	case s.task.Module == tasks.Meta:
		return s.task, nil
	case len(s.at.chain) > maxIncludeDepth:
		return nil, errors.New("the included file or role includes itself endlessly")
	}
	key, name, err := s.bodyKey(scope)
	if err != nil {
		return nil, err
	}
	if s.Bodies[key] == nil {
		return nil, notSentError(name)
	}
	return s.Bodies[key], nil
}

func (s *step) bodyKey(scope *variables.Scope) (key, name string, err error) {
	if s.task.Module == tasks.IncludeRole {
		args, err := tasks.Decode[*tasks.RoleArgs](s.catalog, s.task, scope)
		if err != nil {
			return "", "", err
		}
		return tasks.RoleKey(s.task, args), "the role " + args.Name, nil
	}
	args, err := tasks.Decode[*tasks.TasksArgs](s.catalog, s.task, scope)
	if err != nil {
		return "", "", err
	}
	path, err := scope.Files.Find(variables.FolderTasks, args.File)
	return tasks.TasksKey(s.frame, path), path, err
}

// runControlAction runs an action that does nothing on the host, such as assert or debug.
func (s *step) runControlAction(scope *variables.Scope) (tasks.Outcome, error) {
	switch s.task.Module {
	case tasks.Assert:
		return s.runAssert(scope)
	case tasks.Debug:
		return s.runDebug(scope)
	case tasks.IncludeVars:
		return s.includeVars(scope)
	case tasks.Pause:
		return s.runPause(scope)
	case tasks.Validate:
		return s.validateArguments(scope)
	case tasks.SetFact:
		scope.ShareRendered(s.findAssigned)
		args, err := s.task.Arguments(scope)
		facts := value.Only(args, func(name string) bool { return name != "cacheable" })
		return tasks.Outcome{Result: value.Exact{Node: value.Set(newResult(false), tasks.VarFacts, facts)}}, err
	}
	args, err := tasks.Decode[*tasks.FailArgs](s.catalog, s.task, scope)
	if err != nil {
		return tasks.Outcome{}, err
	}
	return messageOutcome(true, cmp.Or(args.Msg, value.Text("Failed as requested from task"))), nil
}

func messageOutcome(fails bool, msg *yaml.Node) tasks.Outcome {
	return tasks.Outcome{Result: value.Exact{Node: value.Set(newResult(fails), "msg", msg)}}
}

func (s *step) runAssert(scope *variables.Scope) (tasks.Outcome, error) {
	that := value.Get(s.task.Args, "that")
	if that == nil {
		return tasks.Outcome{}, errors.New("assert needs its conditions written in the task, under the parameter \"that\"")
	}
	conditions, err := tasks.ListAssertions(scope, that)
	if err != nil {
		return tasks.Outcome{}, err
	}
	unmet, err := tasks.Unmet(scope, conditions)
	if err != nil {
		return tasks.Outcome{}, err
	}
	if unmet == nil {
		own := value.Get(s.task.Args, "success_msg")
		msg, err := scope.Render(cmp.Or(own, value.Text("All assertions passed")))
		outcome := messageOutcome(false, msg)
		if err == nil && own != nil {
			outcome.Output = formatValue(msg)
		}
		return outcome, err
	}
	written := cmp.Or(value.Get(s.task.Args, "fail_msg"), value.Get(s.task.Args, "msg"), value.Text("Assertion failed"))
	msg, err := scope.Render(written)
	outcome := messageOutcome(true, msg)
	outcome.Why = "assert: " + unmet.Value
	value.Set(value.Set(outcome.Result.Node, "assertion", value.Text(unmet.Value)), "evaluated_to", value.Bool(false))
	return outcome, err
}

func (s *step) validateArguments(scope *variables.Scope) (tasks.Outcome, error) {
	args := s.task.Args
	if !value.IsMap(value.Get(args, tasks.ArgumentSpec)) {
		var err error
		if args, err = s.task.Arguments(scope); err != nil {
			return tasks.Outcome{}, err
		}
	}
	options, special := value.Get(args, tasks.ArgumentSpec), scope.Special
	if !value.IsMap(options) {
		return tasks.Outcome{}, errors.New(tasks.ArgumentSpec + " must be a mapping of options")
	}
	scope.Special = func(name string) (*yaml.Node, error) {
		if name == tasks.VarHostVars || name == tasks.VarLeader { // only the tasks that use them wait for them
			return nil, argspec.ErrUnchecked
		}
		return special(name)
	}
	var faults []string
	for _, fault := range argspec.CheckScope(scope, options, value.Get(args, tasks.ProvidedArguments)) {
		faults = append(faults, fault.Message)
	}
	if faults == nil {
		return messageOutcome(false, value.Text("The arg spec validation passed")), nil
	}
	outcome := failedOutcome("Validation of arguments failed:\n" + strings.Join(faults, "\n"))
	value.Set(outcome.Result.Node, "argument_errors", value.Texts(faults))
	return outcome, nil
}

// dottedName matches what debug's var parameter may render to if it is a template. A host may have supplied the
// rendered value, so arbitrary expressions are not allowed.
var dottedName = regexp.MustCompile(`^[A-Za-z_]\w*(\.\w+)*$`)

func (s *step) runDebug(scope *variables.Scope) (tasks.Outcome, error) {
	args, err := tasks.Decode[*tasks.DebugArgs](s.catalog, s.task, scope)
	switch {
	case err != nil:
		return tasks.Outcome{}, err
	case args.Verbosity > s.Settings.Verbosity:
		return skippedOutcome("verbosity", nil), nil
	case args.Var == "":
		msg := cmp.Or(args.Msg, value.Text("Hello world!"))
		outcome := messageOutcome(false, msg)
		outcome.Output = formatValue(msg)
		return outcome, nil
	case value.IsTemplate(value.Get(s.task.Args, "var")) && !dottedName.MatchString(args.Var):
		return tasks.Outcome{}, errors.New(`"var" must be the name of a variable, without {{ }}; use "msg" to print a value`)
	}
	n, err := scope.Expression(value.Written(args.Var))
	if variables.IsUndefined(err) {
		n, err = value.Text("VARIABLE IS NOT DEFINED!"), nil
	}
	if err != nil {
		return tasks.Outcome{}, err
	}
	result := value.Set(newResult(false), args.Var, n)
	return tasks.Outcome{Result: value.Exact{Node: result}, Output: args.Var + ": " + formatValue(n)}, nil
}

func (s *step) includeVars(scope *variables.Scope) (tasks.Outcome, error) {
	args, err := tasks.Decode[*tasks.VarsArgs](s.catalog, s.task, scope)
	if err != nil {
		return tasks.Outcome{}, err
	}
	path, err := scope.Files.Find(variables.FolderVars, cmp.Or(args.File, args.Dir))
	if err != nil {
		return tasks.Outcome{}, err
	}
	source, paths := tasks.VarsKey(path, args.Name), []string{path}
	if args.Dir != "" {
		source, paths = args.DirKey(path), s.VarDirs[args.DirKey(path)]
	}
	id, sent := s.VarFiles[source]
	if guessed, guesses := s.Guessed[s.task.ID]; !sent && guesses && !slices.Contains(guessed, path) {
		return tasks.Outcome{}, notSentError(path)
	}
	if !sent {
		return tasks.Outcome{}, fmt.Errorf("the controller could not read %s as a file of variables", path)
	}
	if s.task.PlayVars {
		s.state.Files = append(s.state.Files, id)
	} else {
		s.state.Included = append(s.state.Included, id)
	}
	result := value.Set(newResult(false), "ansible_included_var_files", value.Texts(paths))
	if s.task.Register != "" {
		value.Set(result, tasks.VarFacts, renderEach(s.newScope(nil), s.Layers[id]))
	}
	return tasks.Outcome{Result: value.Exact{Node: result}}, nil
}

// renderEach renders the variables that the host has been sent, and marks the others.
func renderEach(scope *variables.Scope, layer *yaml.Node) *yaml.Node {
	vars := value.Map()
	for key, written := range value.Pairs(layer) {
		if n, err := scope.Render(written); err == nil {
			value.Set(vars, key.Value, n)
		} else {
			value.MarkWithheld(vars, key.Value)
		}
	}
	return vars
}

// itemLabel returns the label of a loop item in the output.
func (s *step) itemLabel(scope *variables.Scope, item *yaml.Node) string {
	if s.task.Loop.Label != nil {
		if label, err := scope.Text(s.task.Loop.Label); err == nil {
			return label
		}
	}
	return jinja.Str(value.Get(item, s.task.Loop.Var))
}
