package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"

	"github.com/pgrun/pgrun/advice"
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
	f := &runner.Failure{Problem: e.maskProblem(*advice.From(err), wire.MaxError)}
	f.Kind = cmp.Or(f.Kind, advice.KindFailed)
	if exit, ok := errors.AsType[*modules.ExitError](err); ok {
		f.Code = exit.Code
		f.Output = keepTail(e.Masked(exit.Stderr), wire.MaxOutput)
		f.Argv = e.maskList(exit.Argv, wire.MaxArgv)
	}
	return f
}

// maskProblem masks a problem, and truncates it to fit a frame.
func (e *Engine) maskProblem(p advice.Problem, maxWhat int) advice.Problem {
	p.Cause = nil
	return wire.TruncateProblem(p.MapTexts(func(text advice.Text) advice.Text {
		text = text.MapStrings(e.Masked)
		if whole := text.String(); e.Masked(whole) != whole { // a secret spans two parts
			return advice.Say(e.Masked(whole))
		}
		return text
	}), maxWhat)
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
	if failure.Kind != advice.KindInterrupted {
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

func (e *panicError) Is(target error) bool { return target == advice.KindInternal }
