package modules

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/internal/gauge"
)

// Until polls for a condition. Met returns "" if the condition holds, and otherwise describes what is still missing.
// Polling continues after an error from Met, unless the error was created by Hopeless or is a refusal.
type Until struct {
	Name string
	// For completes "waiting for", as in "the replica's copy to end". Without it, the screen says "waiting until" and the
	// Name, which then has to be a clause.
	For      string
	Met      func(ctx context.Context, r Reader) (missing string, err error)
	Deadline time.Duration // required; Target.Ensure sets it to the target's timeout
	Every    time.Duration // 0 is 500 ms, growing to 2 s
	Optional bool          // the run continues if the wait times out
	// Failed, if set, is called during the wait whenever the condition does not hold. An error from Hopeless ends the
	// wait. Any other error is treated as transient and is reported along with what is missing.
	Failed func(ctx context.Context, r Reader) error
}

const (
	initialPollInterval = 500 * time.Millisecond
	maxPollInterval     = 2 * time.Second
)

func (m Until) String() string { return m.Name }

// Check evaluates the condition once and, if it does not hold, returns a change that waits for it.
func (m Until) Check(ctx context.Context, r Reader) (*Change, error) {
	// Gauge: whichever Met reports.
	missing, err := m.checkCondition(ctx, r)
	if err != nil || missing == "" {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	return &Change{
		Summary:  missing,
		Label:    m.describeWait(),
		Deadline: m.Deadline + 10*time.Second, // let the wait time out first, so that it reports what was missing
		Waits:    true,
		Unmet:    !m.Optional,
		Apply: func(ctx context.Context, h Host) error {
			err := m.poll(ctx, h, missing)
			if m.Optional && ctx.Err() == nil {
				return nil
			}
			return err
		},
	}, nil
}

func (m Until) describeWait() Label {
	if m.For != "" {
		return VerbWait.Of("for " + m.For)
	}
	return VerbWait.Of("until " + m.Name)
}

// Wait blocks until m's condition holds. It is for use inside a Change's Apply function.
func Wait(ctx context.Context, h Host, m Until) error {
	change, err := m.Check(ctx, h)
	if err != nil || change == nil {
		return err
	}
	return change.Apply(ctx, h)
}

func (m Until) checkCondition(ctx context.Context, r Reader) (string, error) {
	missing, err := m.Met(ctx, r)
	if endsWait(err) {
		return "", err
	}
	if err != nil {
		return err.Error(), nil
	}
	return missing, nil
}

// stillMissing returns why the awaited condition does not hold yet, or "" if it holds. Any error from m.Failed is
// appended to the reason.
func (m Until) stillMissing(ctx context.Context, r Reader) (string, error) {
	missing, err := m.checkCondition(ctx, r)
	if err != nil || missing == "" || m.Failed == nil {
		return missing, err
	}
	err = m.Failed(ctx, r)
	if endsWait(err) {
		return "", err
	}
	if err != nil {
		missing += "; " + err.Error()
	}
	return missing, nil
}

// hopelessError is a permanent error, which ends a wait.
type hopelessError struct{ error }

func (e *hopelessError) Unwrap() error { return e.error }

// Hopeless marks an error as permanent, so that it ends a wait immediately.
func Hopeless(err error) error { return &hopelessError{err} }

// Gauge: whichever Met reports.
func (m Until) poll(ctx context.Context, r Reader, missing string) error {
	if m.Deadline <= 0 {
		return fmt.Errorf("no deadline is set for this wait")
	}
	waiting := gauge.StartWait(ctx, m.Deadline)
	defer waiting.Stop()
	pause := m.Every
	if pause == 0 {
		pause = initialPollInterval
	}
	for {
		Status(ctx, "%s; waiting up to %s", missing, m.Deadline)
		if Pause(waiting, pause) != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return fmt.Errorf("%w: %s", waiting.Explain(), missing)
		}
		now, err := m.stillMissing(waiting, r)
		if err != nil || now == "" {
			return err
		}
		if waiting.Err() == nil { // after a timeout, keep the previous result: the new one would only describe the timeout
			missing = now
		}
		if m.Every == 0 {
			pause = min(pause*11/10, maxPollInterval) // a wait overshoots by about a tenth of its length
		}
	}
}

// Pause sleeps between two polls. If the context ends first, it returns the context's cause.
func Pause(ctx context.Context, d time.Duration) error {
	rounds.End(ctx)
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

func endsWait(err error) bool {
	return errors.As(err, new(*hopelessError)) || errors.Is(err, advice.KindRefused)
}
