package run

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/runner"
)

// outputLines is the number of output lines shown for a failed command.
const outputLines = 20

func newResult(fails bool) *yaml.Node {
	return value.Set(value.Set(value.Map(), "changed", value.Bool(false)), "failed", value.Bool(fails))
}

func hasFlag(result *yaml.Node, what string) bool { return tasks.Yes(value.Get(result, what)) }

// resultField returns the value of a key in a task result as a string, or "" if the key is missing.
func resultField(result *yaml.Node, key string) string {
	if n := value.Get(result, key); !value.IsNull(n) {
		return formatValue(n)
	}
	return ""
}

// formatValue formats a value for display.
func formatValue(n *yaml.Node) string {
	if n.Kind == yaml.ScalarNode {
		return jinja.Str(n)
	}
	var text bytes.Buffer
	_ = json.Indent(&text, value.JSON(n), "", "  ") // the input is valid JSON
	return text.String()
}

func failedOutcome(msg string) tasks.Outcome { return messageOutcome(true, value.Text(msg)) }

func errorOutcome(err error) tasks.Outcome {
	outcome := failedOutcome(err.Error())
	if exit, ok := errors.AsType[*modules.ExitError](err); ok {
		value.Set(value.Set(outcome.Result.Node, "rc", value.Int(exit.Code)), "stderr", value.Text(exit.Stderr))
	}
	if p := advice.From(err); p.IsHint {
		outcome.Why = p.Advice().String()
	}
	return outcome
}

// skippedOutcome returns the outcome of a skipped task; condition may be nil.
func skippedOutcome(why string, condition *yaml.Node) tasks.Outcome {
	result := value.Set(value.Set(value.Map(), "changed", value.Bool(false)), "skipped", value.Bool(true))
	value.Set(result, "skip_reason", value.Text("Conditional result was False"))
	if condition != nil {
		value.Set(result, "false_condition", value.Text(condition.Value))
	}
	return tasks.Outcome{Result: value.Exact{Node: result}, Why: why}
}

// loopResults aggregates the outcomes of a loop's items.
type loopResults struct {
	tasks.Outcome
	results          *yaml.Node
	changes, outputs []string
	failures, diffs  []string
	// facts has the last value of each variable of a set_fact whose result nobody reads, and is otherwise nil. To keep the
	// values of all items would take quadratic memory if they accumulate.
	facts *yaml.Node
	index keyIndex
}

func newLoopResults(task *tasks.Task) *loopResults {
	t := &loopResults{results: value.List()}
	if task.Module == tasks.SetFact && task.Register == "" {
		t.facts = value.Map()
	}
	return t
}

func (t *loopResults) add(one tasks.Outcome, item *yaml.Node, label string) {
	result := value.Join(one.Result.Node, item)
	if t.facts != nil {
		for key, n := range value.Pairs(value.Get(result, tasks.VarFacts)) {
			t.index.set(t.facts, key.Value, n)
		}
		result = value.Only(result, func(key string) bool { return key != tasks.VarFacts })
	}
	t.results.Content, t.diffs = append(t.results.Content, result), append(t.diffs, one.Diff)
	if one.Output != "" {
		t.outputs = append(t.outputs, label+": "+one.Output)
	}
	switch {
	case hasFlag(result, "failed"):
		t.failures = append(t.failures, label+": "+strings.TrimSpace(failureMessage(one)+"\n"+outputTail(result)))
	case hasFlag(result, "changed"):
		t.changes = append(t.changes, label)
	}
}

func (t *loopResults) summarize() tasks.Outcome {
	some := func(what string, yes bool) bool {
		return slices.ContainsFunc(t.results.Content, func(result *yaml.Node) bool { return hasFlag(result, what) == yes })
	}
	result := value.Set(value.Set(value.Map(), "results", t.results), "changed", value.Bool(some("changed", true)))
	value.Set(value.Set(result, "skipped", value.Bool(!some("skipped", false))), "msg", value.Text("All items completed"))
	t.Why, t.Output = strings.Join(t.changes, ", "), strings.Join(t.outputs, "\n")
	switch {
	case len(t.failures) > 0:
		value.Set(value.Set(result, "failed", value.Bool(true)), "msg", value.Text("One or more items failed"))
		t.Why = strings.Join(t.failures, "\n")
	case hasFlag(result, "skipped"):
		value.Set(result, "msg", value.Text("All items skipped"))
		t.Why = "no item to run"
	}
	if t.facts != nil {
		value.Set(result, tasks.VarFacts, t.facts) // for the other hosts of run_once
	}
	t.Result.Node, t.Diff = result, strings.Join(t.diffs, "")
	return t.Outcome
}

// failureMessage returns the reason why a task failed.
func failureMessage(o tasks.Outcome) string {
	msg := resultField(o.Result.Node, "msg")
	if stderr := strings.TrimSpace(resultField(o.Result.Node, "stderr")); stderr != "" {
		msg = strings.Replace(msg, ": "+stderr, "", 1) // it is shown below the message
	}
	parts := []string{msg, o.Why}
	if hasFlag(o.Result.Node, "failed_when_result") {
		parts = append(parts, "failed_when is true")
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ": ")
}

func outputTail(result *yaml.Node) string {
	for _, stream := range []string{"stderr", "stdout"} {
		if text := resultField(result, stream); strings.TrimSpace(text) != "" {
			return quote.LastLines(text, outputLines)
		}
	}
	return ""
}

// failure is the error for a task whose failure has already been reported.
type failure struct {
	task, result *yaml.Node      // for a rescue section
	reported     *runner.Failure // nil if this host stops only because another one failed
}

func (f *failure) Error() string { return resultField(f.result, "msg") }

func isFailure(err error) bool {
	_, ok := errors.AsType[*failure](err)
	return ok
}

func (s *step) newFailure(o tasks.Outcome, reported *runner.Failure) error {
	task := value.Set(value.Set(value.Map(), "name", value.Text(s.name)), "action", value.Text(s.task.Module))
	return &failure{task: task, result: o.Result.Node, reported: reported}
}

// reportRemoteFailure reports a failure that did not come from running the task on this host.
func (s *step) reportRemoteFailure(o tasks.Outcome) error {
	s.name, s.began = s.task.Module, time.Now()
	if s.task.Name != nil {
		s.name = s.task.Name.Value
	}
	return s.reportOutcome(o)
}

// commandError is a failure together with the command that caused it.
type commandError struct {
	msg  string
	exit *modules.ExitError
}

func (e *commandError) Error() string { return e.msg }

func (e *commandError) Unwrap() error { return e.exit }

func (s *step) errorOf(o tasks.Outcome) error {
	if s.noLog {
		return errors.New(s.task.At + ": the task failed; no_log hides the details")
	}
	result, msg := o.Result.Node, failureMessage(o)
	if file, _, _ := strings.Cut(s.task.At, ":"); file != "" && !strings.HasPrefix(msg, file+":") {
		msg = s.task.At + ": " + msg
	}
	exit := &modules.ExitError{Stderr: outputTail(result)}
	if s.task.Show && value.Get(result, "rc") != nil {
		exit.Stderr = adHocOutput(result)
	}
	exit.Code, _ = strconv.Atoi(resultField(result, "rc")) // most modules have no rc
	for _, word := range tasks.Listed(value.Get(result, "cmd")) {
		exit.Argv = append(exit.Argv, word.Value)
	}
	return &commandError{msg, exit}
}

// reportOutcome emits the step's event. It returns a *failure if the task failed and the error is not ignored.
func (s *step) reportOutcome(o tasks.Outcome) error {
	result := o.Result.Node
	event := runner.Event{
		Event: runner.EventStep, Role: s.frame.Role().FullName(), Step: s.name, State: stateOf(result),
		MS: time.Since(s.began).Milliseconds(),
	}
	if !s.noLog {
		event.Why, event.Diff, event.Output = o.Why, o.Diff, o.Output
		if s.task.Show && s.task.Module != tasks.Debug {
			event.Output = adHocOutput(result)
		}
	}
	if !hasFlag(result, "failed") {
		s.Engine.Tell(event)
		return nil
	}
	reported := s.Engine.Failure(s.errorOf(o))
	event.Why, event.Output = "", strings.TrimSpace(reported.Error()+"\n"+reported.Output)
	switch {
	case s.ignore:
		event.Output = "failed, and ignored: " + event.Output
		s.Engine.Tell(event)
		return nil
	case s.at.Rescue:
		event.State, event.Output = runner.Unchanged, "failed, and the rescue follows: "+event.Output
	default:
		event.State, event.Failure, event.Output = runner.Failed, reported, ""
	}
	s.Engine.Tell(event)
	return s.newFailure(o, reported)
}

func stateOf(result *yaml.Node) runner.State {
	switch {
	case hasFlag(result, "skipped"):
		return runner.Skipped
	case hasFlag(result, "changed"):
		return runner.Changed
	}
	return runner.Unchanged
}

// adHocOutput returns what pgrun exec shows: the output of a command, or the result of any other module.
func adHocOutput(result *yaml.Node) string {
	if value.Get(result, "rc") == nil {
		return formatValue(value.Only(result, func(key string) bool { return key != "failed" }))
	}
	return strings.Trim(resultField(result, "stdout")+"\n"+resultField(result, "stderr"), "\n")
}
