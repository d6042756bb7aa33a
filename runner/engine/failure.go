package engine

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

// stepError is an error whose step has been reported already.
type stepError struct {
	err     error
	failure *runner.Failure
}

func (e *stepError) Error() string { return e.err.Error() }

func (e *stepError) Unwrap() error { return e.err }

// Failure returns an error as the operator may see it, with its kind; nil for
// nil.
func (e *Engine) Failure(err error) *runner.Failure {
	if err == nil {
		return nil
	}
	f := &runner.Failure{Kind: kindOf(err), Error: head(e.Masked(err.Error()), wire.MaxError)}
	var exit *modules.ExitError
	if errors.As(err, &exit) {
		f.Code = exit.Code
		f.Output = tail(e.Masked(exit.Stderr), wire.MaxOutput)
		f.Argv = e.texts(exit.Argv, wire.MaxArgv)
	}
	what, why, next := partsOf(err)
	if hint, ok := errors.AsType[*modules.HintError](err); ok {
		f.Hint, next = head(e.Masked(hint.Hint), wire.MaxWhy), append(next, hint.Hint)
	}
	if f.Kind == runner.KindRefused {
		f.What, f.Why = head(e.Masked(what), wire.MaxError), head(e.Masked(why), wire.MaxWhy)
		f.Next = e.texts(next, wire.MaxWhy)
	}
	return f
}

// partsOf divides the text of an error as the runner.Refusal in it does. What other errors
// have put before that begins the first part, and what they have put after it ends the last.
func partsOf(err error) (what, why string, next []string) {
	refusal, ok := errors.AsType[*runner.Refusal](err)
	if !ok {
		return err.Error(), "", nil
	}
	before, after, found := strings.Cut(err.Error(), refusal.Error())
	if !found || strings.Contains(after, "\n") { // errors.Join: the next error is no part of a step
		return err.Error(), "", nil
	}
	what, why, next = partsOf(refusal.What)
	if why != "" && refusal.Why != "" {
		why += ": "
	}
	what, why, next = before+what, why+refusal.Why, append(next, refusal.Steps...)
	switch {
	case len(next) > 0:
		next[len(next)-1] += after
	case why != "":
		why += after
	default:
		what += after
	}
	return what, why, next
}

// texts masks a list, and cuts it where it has filled the room.
func (e *Engine) texts(words []string, room int) []string {
	var list []string
	for _, word := range words {
		if room <= 0 {
			return append(list, wire.CutMark)
		}
		word = head(e.Masked(word), room)
		room -= len(word) + 1
		list = append(list, word)
	}
	return list
}

func kindOf(err error) string {
	var known *runner.FailureError
	var broken *panicError
	switch {
	case errors.As(err, &known):
		return known.Kind
	case errors.As(err, &broken):
		return runner.KindInternal
	case runner.IsRefused(err):
		return runner.KindRefused
	default:
		return runner.KindFailed
	}
}

// Cause returns why a context ended, in place of the error that followed from
// that: a question that was cut short because the run was stopped says nothing
// about the host that was asked. The error of a step that was reported, and a
// panic, are returned as they are.
func Cause(ctx context.Context, err error) error {
	var told *stepError
	var broken *panicError
	cause := context.Cause(ctx)
	if err != nil && cause != nil && !errors.As(err, &told) && !errors.As(err, &broken) {
		return cause
	}
	return err
}

// Fail reports an error as that of a step, if no step has reported it yet.
func (e *Engine) Fail(ctx context.Context, role, action, step string, err error) *runner.Failure {
	var told *stepError
	if errors.As(err, &told) {
		return told.failure
	}
	failure := e.Failure(Cause(ctx, err))
	if failure.Kind != runner.KindInterrupted {
		e.Tell(runner.Event{Event: runner.EventStep, Role: role, Action: action, Step: step, State: runner.Failed, Failure: failure})
	}
	return failure
}

// Guard turns a panic of a role into an error, so that the operator learns of
// it and the host is not left without an answer.
func Guard(do func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			stack := strings.Split(string(debug.Stack()), "\n")
			err = &panicError{value: r, stack: stack[:min(len(stack), 30)]}
		}
	}()
	return do()
}

type panicError struct {
	value any
	stack []string
}

func (e *panicError) Error() string {
	return fmt.Sprintf("panic: %v\n%s", e.value, strings.Join(e.stack, "\n"))
}
