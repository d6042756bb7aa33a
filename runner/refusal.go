package runner

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// RefusedError is returned when a safety gate refuses (exit code 6). Its message names the gate, the reason, and what
// to do.
type RefusedError struct{ Err error }

func (e *RefusedError) Error() string { return e.Err.Error() }

func (e *RefusedError) Unwrap() error { return e.Err }

// Refuse returns the error for a failed safety check. The message should be one sentence. modules.Until does not retry
// after this error.
func Refuse(format string, args ...any) error {
	return &RefusedError{Err: modules.Hopeless(fmt.Errorf(format, args...))}
}

// IsRefused reports whether err is a refusal, that is, a failed safety check.
func IsRefused(err error) bool {
	var refused *RefusedError
	return errors.As(err, &refused)
}

// Refusal is a structured form of the error that Refuse returns. Each part is shown on its own line.
//
//	return runner.Refusing("%s has another system identifier", host).
//		Because("it would not follow the leader").
//		Next("run `pgrun reinit.yml -e host=%s`", host)
type Refusal struct {
	What  error
	Why   string
	Steps []string // what to do, in order; an alternative begins with "or"
}

// Refusing creates a refusal that states what is wrong. The format may wrap an error.
func Refusing(format string, args ...any) *Refusal {
	return &Refusal{What: fmt.Errorf(format, args...)}
}

// Because returns a copy of the refusal with a reason: the harm that refusing prevents.
func (r *Refusal) Because(format string, args ...any) *Refusal {
	return &Refusal{What: r.What, Why: fmt.Sprintf(format, args...), Steps: r.Steps}
}

// Next returns the refusal with one more suggestion for what the operator should do.
func (r *Refusal) Next(format string, args ...any) *Refusal {
	return &Refusal{What: r.What, Why: r.Why, Steps: append(slices.Clip(r.Steps), fmt.Sprintf(format, args...))}
}

// Error joins all parts into one line: "what: why: step; step".
func (r *Refusal) Error() string {
	parts := []string{r.What.Error(), strings.TrimSuffix(r.Why, "."), strings.Join(r.Steps, "; ")}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ": ")
}

// Unwrap returns a RefusedError, so that IsRefused recognizes a Refusal.
func (r *Refusal) Unwrap() error { return Refuse("%w", r.What) }
