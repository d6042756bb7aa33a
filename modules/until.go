package modules

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Until waits for a condition. Met returns "" when it holds, and otherwise what is
// still missing. Until asks again after an error too, but not after one of Hopeless
// or runner.Refuse.
type Until struct {
	Name     string
	Met      func(ctx context.Context, r Reader) (missing string, err error)
	Deadline time.Duration // required; Target.Ensure sets the target's patience
	Every    time.Duration // 0 is 500 ms, growing to 2 s
	Optional bool          // the run goes on if the condition does not hold by the deadline
	// Failed, if set, is asked during the wait whenever the condition does not hold. An error of
	// Hopeless ends the wait. Another is a failure that may pass, and is told with what is missing.
	Failed func(ctx context.Context, r Reader) error
}

const (
	untilFirst = 500 * time.Millisecond
	untilMost  = 2 * time.Second
)

func (m Until) String() string { return m.Name }

// Check asks once, and returns a change that waits.
func (m Until) Check(ctx context.Context, r Reader) (*Change, error) {
	missing, err := m.missing(ctx, r)
	if err != nil || missing == "" {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	return &Change{
		Summary:  missing,
		Deadline: m.Deadline + 10*time.Second, // so that the wait itself says what was missing
		Waits:    true,
		Unmet:    !m.Optional,
		Apply: func(ctx context.Context, h Host) error {
			err := m.wait(ctx, h, missing)
			if m.Optional && ctx.Err() == nil {
				return nil
			}
			return err
		},
	}, nil
}

// Wait waits for a condition within a change.
func Wait(ctx context.Context, h Host, m Until) error {
	change, err := m.Check(ctx, h)
	if err != nil || change == nil {
		return err
	}
	return change.Apply(ctx, h)
}

func (m Until) missing(ctx context.Context, r Reader) (string, error) {
	missing, err := m.Met(ctx, r)
	if end := (*hopelessError)(nil); errors.As(err, &end) {
		return "", err
	}
	if err != nil {
		return err.Error(), nil
	}
	return missing, nil
}

// stillMissing is missing, with what has failed meanwhile.
func (m Until) stillMissing(ctx context.Context, r Reader) (string, error) {
	missing, err := m.missing(ctx, r)
	if err != nil || missing == "" || m.Failed == nil {
		return missing, err
	}
	err = m.Failed(ctx, r)
	if end := (*hopelessError)(nil); errors.As(err, &end) {
		return "", err
	}
	if err != nil {
		missing += "; " + err.Error()
	}
	return missing, nil
}

// hopelessError ends a wait.
type hopelessError struct{ error }

func (e *hopelessError) Unwrap() error { return e.error }

// Hopeless returns an error that ends a wait at once.
func Hopeless(err error) error { return &hopelessError{err} }

func (m Until) wait(ctx context.Context, r Reader, missing string) error {
	if m.Deadline <= 0 {
		return fmt.Errorf("no deadline is set for this wait")
	}
	waiting, cancel := context.WithTimeout(ctx, m.Deadline)
	defer cancel()
	pause := m.Every
	if pause == 0 {
		pause = untilFirst
	}
	for {
		Status(ctx, "%s; waits %s at most", missing, m.Deadline)
		if Pause(waiting, pause) != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return fmt.Errorf("not within %s: %s", m.Deadline, missing)
		}
		now, err := m.stillMissing(waiting, r)
		if err != nil || now == "" {
			return err
		}
		if waiting.Err() == nil { // otherwise it only says that the time is up
			missing = now
		}
		if m.Every == 0 {
			pause = min(pause*3/2, untilMost)
		}
	}
}

// Pause waits between two questions. It returns the context's cause when that ends
// first.
func Pause(ctx context.Context, d time.Duration) error {
	EndRound(ctx)
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}
