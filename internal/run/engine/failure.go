package engine

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"

	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// stepError is an error whose step has been reported already.
type stepError struct {
	err     error
	failure *runner.Failure
}

func (e *stepError) Error() string { return e.err.Error() }

func (e *stepError) Unwrap() error { return e.err }

// Failure converts err to a runner.Failure with secrets masked. It returns nil if err is nil.
func (e *Engine) Failure(err error) *runner.Failure {
	if err == nil {
		return nil
	}
	f := &runner.Failure{Kind: kindOf(err), Error: keepHead(e.Masked(err.Error()), wire.MaxError)}
	if exit, ok := errors.AsType[*modules.ExitError](err); ok {
		f.Code = exit.Code
		f.Output = keepTail(e.Masked(exit.Stderr), wire.MaxOutput)
		f.Argv = e.maskList(exit.Argv, wire.MaxArgv)
	}
	what, why, next := splitRefusal(err)
	if hint, ok := errors.AsType[*modules.HintError](err); ok {
		f.Hint, next = keepHead(e.Masked(hint.Hint), wire.MaxWhy), append(next, hint.Hint)
	}
	if f.Kind == runner.KindRefused {
		f.What, f.Why = keepHead(e.Masked(what), wire.MaxError), keepHead(e.Masked(why), wire.MaxWhy)
		f.Next = e.maskList(next, wire.MaxWhy)
	}
	return f
}

// splitRefusal returns the parts of the runner.Refusal that err wraps. Text added by wrapping is kept: a prefix joins
// the first part, and a suffix joins the last.
func splitRefusal(err error) (what, why string, next []string) {
	refusal := findClosingRefusal(err)
	if refusal == nil {
		return err.Error(), "", nil
	}
	// fmt.Errorf keeps what it adds nowhere but in its message.
	before, after, found := strings.Cut(err.Error(), refusal.Error())
	if !found {
		return err.Error(), "", nil
	}
	what, why, next = splitRefusal(refusal.What)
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

// findClosingRefusal returns the refusal that err wraps, unless another error follows it.
func findClosingRefusal(err error) *runner.Refusal {
	switch err := err.(type) { // the place in the tree matters
	case *runner.Refusal:
		return err
	case interface{ Unwrap() error }:
		return findClosingRefusal(err.Unwrap())
	case interface{ Unwrap() []error }:
		if all := err.Unwrap(); len(all) > 0 {
			return findClosingRefusal(all[len(all)-1])
		}
	}
	return nil
}

// maskList masks a list of strings and truncates it to room bytes in total.
func (e *Engine) maskList(words []string, room int) []string {
	var list []string
	for _, word := range words {
		if room <= 0 {
			return append(list, wire.CutMark)
		}
		word = keepHead(e.Masked(word), room)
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

// Cause returns the cancellation cause if ctx was canceled, and err otherwise. This avoids blaming a host for a query
// that pgrun itself aborted. A panic or an already reported error is always returned unchanged.
func Cause(ctx context.Context, err error) error {
	var reported *stepError
	var broken *panicError
	cause := context.Cause(ctx)
	if err != nil && cause != nil && !errors.As(err, &reported) && !errors.As(err, &broken) {
		return cause
	}
	return err
}

// Fail reports an error as a failed step, unless a step has already reported it.
func (e *Engine) Fail(ctx context.Context, role, action, step string, err error) *runner.Failure {
	if reported, ok := errors.AsType[*stepError](err); ok {
		return reported.failure
	}
	failure := e.Failure(Cause(ctx, err))
	if failure.Kind != runner.KindInterrupted {
		e.Tell(runner.Event{Event: runner.EventStep, Role: role, Action: action, Step: step, State: runner.Failed,
			Failure: failure})
	}
	return failure
}

// Guard turns a role's panic into an error, so that the operator sees it and the worker still replies.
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
