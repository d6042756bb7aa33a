package reload

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
)

// Outcome is what a service has done with its files.
type Outcome int

// The outcomes.
const (
	Pending Outcome = iota // the service has not reported yet
	Accepted
	Rejected
	Unknown // the service cannot be queried, and waiting would not help
)

// Result is an outcome, with the service's own message for a rejection.
type Result struct {
	Outcome Outcome
	Message string
}

// Reject returns a rejection that quotes the service's messages.
func Reject(messages ...string) Result {
	messages = slices.DeleteFunc(slices.Clone(messages), func(m string) bool {
		return strings.Contains(m, ", ignoring: ") // systemd's
	})
	return Result{Outcome: Rejected, Message: strings.TrimSuffix(strings.Join(messages, "; "), ".")}
}

// AcceptIf returns Accepted or Pending.
func AcceptIf(isConfirmed bool) Result {
	if isConfirmed {
		return Result{Outcome: Accepted}
	}
	return Result{}
}

// Attempt is a reload or a start that has begun.
type Attempt struct {
	Since   time.Time
	IsStart bool
	Log     Log // of the unit, since then

	hasJob bool // of systemd
}

// Log is lines from journald.
type Log []string

// Has reports whether a line contains one of the phrases.
func (l Log) Has(phrases ...string) bool {
	text := strings.Join(l, "\n")
	return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(text, phrase) })
}

const (
	// confirmTimeout is how long a service may stay silent before the run continues with a warning.
	confirmTimeout = 30 * time.Second
	// Polling starts fast, since some services work badly between a rejection and its rollback.
	minPollInterval = 40 * time.Millisecond
	maxPollInterval = time.Second
)

// ByRequest is the verb of a reload that does not go through systemd.
const ByRequest = "request"

// Verify runs a job, and returns what the service has made of it. An error says nothing about the files.
func (g Guard) Verify(ctx context.Context, h modules.Host, verb string, job func() error) (Result, error) {
	unit, err := h.Unit(ctx, g.Unit.Name)
	if err != nil {
		return Result{Outcome: Unknown}, err
	}
	a := Attempt{Since: time.Now(), IsStart: verb == "start" || verb == "restart", hasJob: verb != ByRequest}
	if err := job(); err != nil {
		// A job that fails late may only have met a timeout.
		if _, hasFailed := errors.AsType[*modules.ExitError](err); !hasFailed || time.Since(a.Since) >= confirmTimeout {
			return Result{Outcome: Unknown}, err
		}
		return g.quoteExit(ctx, h, a, err.Error()), nil
	}
	if a.IsStart {
		if unit, err = h.Unit(ctx, g.Unit.Name); err != nil {
			return Result{Outcome: Unknown}, err
		}
	}
	return g.awaitResult(ctx, h, a, unit.InvocationID)
}

// Bounded: by confirmTimeout, which is no failure.
func (g Guard) awaitResult(ctx context.Context, h modules.Host, a Attempt, invocation string) (Result, error) {
	end := time.Now().Add(confirmTimeout)
	for pause := minPollInterval; ; pause = min(pause*3/2, maxPollInterval) {
		result := g.queryService(ctx, h, a)
		unit, err := h.Unit(ctx, g.Unit.Name)
		switch {
		case result.Outcome == Rejected:
			return result, nil
		case err != nil:
			return Result{Outcome: Unknown}, err
		case unit.InvocationID != invocation, !unit.Running(), strings.HasPrefix(unit.SubState, "auto-restart"):
			return g.quoteExit(ctx, h, a, "the service has exited"), nil
		case result.Outcome != Pending, time.Now().After(end):
			return result, nil
		}
		modules.Status(ctx, "waiting for %s to confirm", g.Title)
		if err := modules.Pause(ctx, pause); err != nil {
			return Result{Outcome: Unknown}, err
		}
	}
}

func (g Guard) queryService(ctx context.Context, h modules.Host, a Attempt) Result {
	if g.Query == nil {
		return Result{Outcome: Accepted}
	}
	unit := linux.UnitName(g.Unit.Name)
	if a.Log = journald.Read(ctx, h, unit, a.Since); len(a.Log) == 0 && a.hasJob {
		// systemd logs every job, so journald either lags or stores nothing.
		_ = FlushLog(ctx, h)
		if a.Log = journald.Read(ctx, h, unit, a.Since); len(a.Log) == 0 {
			return Result{Outcome: Unknown}
		}
	}
	return g.Query(ctx, h, a)
}

// FlushLog returns once journald has stored what was logged before.
func FlushLog(ctx context.Context, h modules.Host) error {
	_, err := h.Exec(ctx, modules.Command{Argv: []string{"journalctl", "--sync"}, Deadline: 10 * time.Second})
	return err
}

// quoteExit returns a rejection with the cause that the service's query finds, or else with the service's last
// messages, or else with fallback.
func (g Guard) quoteExit(ctx context.Context, h modules.Host, a Attempt, fallback string) Result {
	_ = FlushLog(ctx, h) // the quotation is only shorter without it
	if result := g.queryService(ctx, h, a); result.Outcome == Rejected {
		return result
	}
	unit := linux.UnitName(g.Unit.Name)
	lines := slices.DeleteFunc(journald.Read(ctx, h, unit, a.Since), func(line string) bool {
		return strings.Contains(line, unit) && !strings.Contains(line, "Failed at step") // systemd's own
	})
	if len(lines) == 0 {
		return Reject(fallback)
	}
	return Reject(journald.ExplainExit(lines)...)
}
