package modules

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// Module is one piece of wanted state. Check returns the change that would bring
// the machine there, or nil when it is already so. An object that is missing is
// always a change and never an error.
type Module interface {
	// String is the step's name, as the operator reads it.
	String() string
	Check(ctx context.Context, r Reader) (*Change, error)
}

// Change is what a module would do. Before and After are texts for the diff;
// modules never format a diff, and need not mask secrets: the worker does.
type Change struct {
	Summary       string // why: "content differs", "not installed"
	Before, After []byte
	Deadline      time.Duration // of Apply; 0 is 5 minutes
	// Waits marks a wait for a condition that others bring about: it changes
	// nothing, does not run in check mode, and counts as unchanged.
	Waits bool
	// Unmet marks a wait for a condition that every machine in the wanted state
	// meets. Check mode counts it as a change unless an earlier step that it left
	// out would meet the condition: a run would wait, perhaps until it fails.
	Unmet bool
	// Brings marks a change that adds a program or starts a service. Later steps may
	// query it. In check mode it is not there yet, so their errors are reported as
	// skipped steps.
	Brings bool
	// Foresees is what a Reader would see after Apply. Check mode shows it to
	// later steps, which then report what follows from the change, such as the
	// reload of a service.
	Foresees Foreseen
	Apply    func(ctx context.Context, h Host) error
}

// ExitError is the error of a command that exited with a code other than 0.
type ExitError struct {
	Argv   []string
	Code   int
	Stderr string // the last 20 lines of what it printed (stdout where stderr is empty)
}

func (e *ExitError) Error() string {
	text := fmt.Sprintf("%s exited with %d", strings.Join(e.Argv, " "), e.Code)
	if e.Stderr != "" {
		text += ": " + strings.TrimSpace(e.Stderr)
	}
	return text
}

// LastLines returns the last lines of a text.
func LastLines(text string, count int) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-count):], "\n")
}

// HintError is an error with advice for the operator.
type HintError struct {
	Err  error
	Hint string
}

func (e *HintError) Error() string { return e.Err.Error() }

func (e *HintError) Unwrap() error { return e.Err }

// Hint adds advice to an error. Without an error there is nothing to advise.
func Hint(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return &HintError{Err: err, Hint: fmt.Sprintf(format, args...)}
}

// LeftError is returned by a change that was not made though the run can go on. The machine is
// as it was, and the step counts as skipped.
type LeftError struct{ Why string }

func (e *LeftError) Error() string { return e.Why }

type statusKey struct{}

// WithStatus returns a context in which Status passes its text to tell.
func WithStatus(ctx context.Context, tell func(status string)) context.Context {
	return context.WithValue(ctx, statusKey{}, tell)
}

// Status tells the operator what a step does or waits for at the moment. A change
// that takes long calls it whenever that changes.
func Status(ctx context.Context, format string, args ...any) {
	if tell, ok := ctx.Value(statusKey{}).(func(string)); ok {
		tell(fmt.Sprintf(format, args...))
	}
}

// Func is a step of a role's own.
type Func struct {
	Name string
	Find func(ctx context.Context, r Reader) (*Change, error)
}

func (m Func) String() string { return m.Name }

// Check calls Find.
func (m Func) Check(ctx context.Context, r Reader) (*Change, error) { return m.Find(ctx, r) }

// Always returns a step that makes its change every time it runs.
func Always(name string, change Change) Func {
	return Func{Name: name, Find: func(context.Context, Reader) (*Change, error) {
		fresh := change
		return &fresh, nil
	}}
}
