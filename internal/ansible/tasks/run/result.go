package run

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"gopkg.in/yaml.v3"
)

// outputLines is how much of a failed command's output is shown.
const outputLines = 20

func newResult(fails bool) *yaml.Node {
	return value.Set(value.Set(value.Map(), "changed", value.Bool(false)), "failed", value.Bool(fails))
}

func is(result *yaml.Node, what string) bool { return tasks.Yes(value.Get(result, what)) }

// field returns a key of a result as a text; "" if it has none.
func field(result *yaml.Node, key string) string {
	if n := value.Get(result, key); !value.IsNull(n) {
		return shown(n)
	}
	return ""
}

// shown returns a value as the operator reads it.
func shown(n *yaml.Node) string {
	if n.Kind == yaml.ScalarNode {
		return jinja.Str(n)
	}
	var text bytes.Buffer
	_ = json.Indent(&text, value.JSON(n), "", "  ") // it is JSON
	return text.String()
}

func failed(msg string) tasks.Outcome { return said(true, value.Text(msg)) }

func outcomeOf(err error) tasks.Outcome {
	outcome := failed(err.Error())
	if exit, ok := errors.AsType[*modules.ExitError](err); ok {
		value.Set(value.Set(outcome.Result.Node, "rc", value.Int(exit.Code)), "stderr", value.Text(exit.Stderr))
	}
	if hint, ok := errors.AsType[*modules.HintError](err); ok {
		outcome.Why = hint.Hint
	}
	return outcome
}

// skipped returns the outcome of a task that has not run; condition may be nil.
func skipped(why string, condition *yaml.Node) tasks.Outcome {
	result := value.Set(value.Set(value.Map(), "changed", value.Bool(false)), "skipped", value.Bool(true))
	value.Set(result, "skip_reason", value.Text("Conditional result was False"))
	if condition != nil {
		value.Set(result, "false_condition", value.Text(condition.Value))
	}
	return tasks.Outcome{Result: value.Data{Node: result}, Why: why}
}

// tally sums up the items of a loop.
type tally struct {
	tasks.Outcome
	results       *yaml.Node
	changes, said []string
	faults        []string
}

func newTally() *tally { return &tally{results: value.List()} }

func (t *tally) add(one tasks.Outcome, item *yaml.Node, label string) {
	result := value.Join(one.Result.Node, item)
	t.results.Content, t.Diff = append(t.results.Content, result), t.Diff+one.Diff
	if one.Output != "" {
		t.said = append(t.said, label+": "+one.Output)
	}
	switch {
	case is(result, "failed"):
		t.faults = append(t.faults, label+": "+strings.TrimSpace(message(one)+"\n"+lastWords(result)))
	case is(result, "changed"):
		t.changes = append(t.changes, label)
	}
}

func (t *tally) sum() tasks.Outcome {
	some := func(what string, yes bool) bool {
		return slices.ContainsFunc(t.results.Content, func(result *yaml.Node) bool { return is(result, what) == yes })
	}
	result := value.Set(value.Set(value.Map(), "results", t.results), "changed", value.Bool(some("changed", true)))
	value.Set(value.Set(result, "skipped", value.Bool(!some("skipped", false))), "msg", value.Text("All items completed"))
	t.Why, t.Output = strings.Join(t.changes, ", "), strings.Join(t.said, "\n")
	switch {
	case len(t.faults) > 0:
		value.Set(value.Set(result, "failed", value.Bool(true)), "msg", value.Text("One or more items failed"))
		t.Why = strings.Join(t.faults, "\n")
	case is(result, "skipped"):
		value.Set(result, "msg", value.Text("All items skipped"))
		t.Why = "no item to run"
	}
	t.Result.Node = result
	return t.Outcome
}

// message says why a task has failed.
func message(o tasks.Outcome) string {
	parts := []string{field(o.Result.Node, "msg"), o.Why}
	if is(o.Result.Node, "failed_when_result") {
		parts = append(parts, "failed_when is true")
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ": ")
}

func lastWords(result *yaml.Node) string {
	for _, stream := range []string{"stderr", "stdout"} {
		if text := field(result, stream); strings.TrimSpace(text) != "" {
			return modules.LastLines(text, outputLines)
		}
	}
	return ""
}

// failure is a task that has failed, and has been told.
type failure struct {
	task, result *yaml.Node      // for a rescue
	told         *runner.Failure // nil where the host only stops with another
}

func (f *failure) Error() string { return field(f.result, "msg") }

func isFailure(err error) bool {
	_, ok := errors.AsType[*failure](err)
	return ok
}

func (s *step) failure(o tasks.Outcome, told *runner.Failure) error {
	task := value.Set(value.Set(value.Map(), "name", value.Text(s.name)), "action", value.Text(s.task.Module))
	return &failure{task: task, result: o.Result.Node, told: told}
}

// fail tells of a failure that is not the task's own doing on this host.
func (s *step) fail(o tasks.Outcome) error {
	s.name, s.began = s.task.Module, time.Now()
	if s.task.Name != nil {
		s.name = s.task.Name.Value
	}
	return s.tell(o)
}

// commandError is a failure with the command that has led to it.
type commandError struct {
	msg  string
	exit *modules.ExitError
}

func (e *commandError) Error() string { return e.msg }

func (e *commandError) Unwrap() error { return e.exit }

func (s *step) errorOf(o tasks.Outcome) error {
	if s.noLog {
		return errors.New(s.task.At + ": the task has failed; no_log hides why")
	}
	result, msg := o.Result.Node, message(o)
	if file, _, _ := strings.Cut(s.task.At, ":"); file != "" && !strings.HasPrefix(msg, file+":") {
		msg = s.task.At + ": " + msg
	}
	exit := &modules.ExitError{Stderr: lastWords(result)}
	if s.task.Show && value.Get(result, "rc") != nil {
		exit.Stderr = answer(result)
	}
	exit.Code, _ = strconv.Atoi(field(result, "rc")) // most modules have none
	for _, word := range tasks.Listed(value.Get(result, "cmd")) {
		exit.Argv = append(exit.Argv, word.Value)
	}
	return &commandError{msg, exit}
}

// tell sends the step's event, and returns a *failure unless the play goes on.
func (s *step) tell(o tasks.Outcome) error {
	result := o.Result.Node
	event := runner.Event{
		Event: runner.EventStep, Role: s.frame.Role().Name, Step: s.name, State: stateOf(result),
		MS: time.Since(s.began).Milliseconds(),
	}
	if !s.noLog {
		event.Why, event.Diff, event.Output = o.Why, o.Diff, o.Output
		if s.task.Show && s.task.Module != tasks.Debug {
			event.Output = answer(result)
		}
	}
	if !is(result, "failed") {
		s.Engine.Tell(event)
		return nil
	}
	told := s.Engine.Failure(s.errorOf(o))
	event.Why, event.Output = "", strings.TrimSpace(told.Error+"\n"+told.Output)
	switch {
	case s.ignore:
		event.Output = "failed, and ignored: " + event.Output
		s.Engine.Tell(event)
		return nil
	case s.at.Rescue:
		event.State, event.Output = runner.Unchanged, "failed, and the rescue follows: "+event.Output
	default:
		event.State, event.Failure, event.Output = runner.Failed, told, ""
	}
	s.Engine.Tell(event)
	return s.failure(o, told)
}

func stateOf(result *yaml.Node) runner.State {
	switch {
	case is(result, "skipped"):
		return runner.Skipped
	case is(result, "changed"):
		return runner.Changed
	}
	return runner.Unchanged
}

// answer is what pgrun exec shows: the output of a command, and else the result.
func answer(result *yaml.Node) string {
	if value.Get(result, "rc") == nil {
		return shown(value.Only(result, func(key string) bool { return key != "failed" }))
	}
	return strings.Trim(field(result, "stdout")+"\n"+field(result, "stderr"), "\n")
}
