package modules

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
)

// Module is one piece of wanted state. Check returns the change needed to reach that state, or nil if the machine is
// already in it. A missing object is always a change, never an error.
type Module interface {
	// String returns the step name shown to the operator.
	String() string
	Check(ctx context.Context, r Reader) (*Change, error)
}

// Change describes what a module would do. Before and After are the inputs for the diff. The worker formats the diff
// and masks secrets, so modules do neither.
type Change struct {
	// Summary is the reason for the change: "content differs", "not installed". This package never rewords its summaries,
	// because they appear in the golden files of third-party roles.
	Summary string
	// Label is what the operator reads. Without one, the screen shows the step's name and Summary.
	Label         Label
	Before, After []byte
	Deadline      time.Duration // of Apply; 0 is 5 minutes
	// Waits marks a step that only waits for an external condition. It changes nothing, is not run in check mode, and
	// counts as unchanged.
	Waits bool
	// Unmet marks a wait whose condition is always true on a correctly configured host. Check mode counts the wait as a
	// change, because a real run would wait and might fail. It does not do so if an earlier change, which check mode did
	// not apply, would satisfy the condition.
	Unmet bool
	// Brings marks a change that installs a program or starts a service that later steps may query. In check mode the
	// program or service is still missing, so later steps that fail to query it are reported as skipped.
	Brings bool
	// Foresees is the predicted effect of Apply. Check mode shows it to later steps, so they can report the consequences
	// of the change, such as a service reload.
	Foresees Foreseen
	Apply    func(ctx context.Context, h Host) error
}

// ExitError is the error of a command that exited with a code other than 0.
type ExitError struct {
	Argv   []string
	Code   int
	Stderr string // the last 20 lines of stderr, or of stdout if stderr is empty
	Signal int    // the signal that killed the program, or 0; Code is then 128 plus this
}

func (e *ExitError) Error() string {
	text := fmt.Sprintf("%s exited with %d", strings.Join(e.Argv, " "), e.Code)
	if e.Stderr != "" {
		text += ": " + strings.TrimSpace(e.Stderr)
	}
	return text
}

// Hint adds advice to an error, as advice.Problem.Hint does. It returns nil if err is nil. See advice.Format.
func Hint(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return advice.From(err).Hint(advice.Format(format, args...))
}

// LeftError is returned when a change was not made but the run can continue. The machine is unchanged, and the step
// counts as skipped.
type LeftError struct{ Why string }

func (e *LeftError) Error() string { return e.Why }

type statusKey struct{}

// WithStatus returns a context in which [Status] passes each status text to the given callback.
func WithStatus(ctx context.Context, tell func(status string)) context.Context {
	return context.WithValue(ctx, statusKey{}, tell)
}

// Status reports to the operator what a step is currently doing or waiting for. A long-running change calls it whenever
// its status changes.
func Status(ctx context.Context, format string, args ...any) {
	if tell, ok := ctx.Value(statusKey{}).(func(string)); ok {
		tell(fmt.Sprintf(format, args...))
	}
}

// Func is a custom step that a role implements with a function.
type Func struct {
	Name string
	Find func(ctx context.Context, r Reader) (*Change, error)
	// Label, if set, replaces the label of the change that Find returns.
	Label Label
}

func (m Func) String() string { return m.Name }

// Check calls Find.
func (m Func) Check(ctx context.Context, r Reader) (*Change, error) {
	return m.Label.applyTo(m.Find(ctx, r))
}

// Always returns a step that makes its change every time it runs.
func Always(name string, change Change) Func {
	return Func{Name: name, Find: func(context.Context, Reader) (*Change, error) {
		fresh := change
		return &fresh, nil
	}}
}

// Foreseen is the predicted effect of a change, as a Reader would see it.
type Foreseen struct {
	Files   map[string]Content // by path
	Gone    []string           // files that are removed
	Answers map[string][]byte  // responses to GET, by URL
}

// writeEffect returns the predicted effect of writing a file.
func writeEffect(c Content) Foreseen { return Foreseen{Files: map[string]Content{c.Path: c}} }
