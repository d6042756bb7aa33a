// Package poll repeats an attempt at an interval, until it succeeds or its time is up.
package poll

import (
	"context"
	"errors"
	"math"
	"time"
)

// NoTimeout is the timeout of a loop that only its context ends.
const NoTimeout time.Duration = math.MaxInt64

// ErrTimeout is what Until returns if the condition is still false after the timeout.
var ErrTimeout = errors.New("timed out")

// Pause waits between two attempts. Code that reads through a modules.Reader must pass modules.Pause, which also
// discards the cached reads. Other code passes Sleep.
type Pause func(context.Context, time.Duration) error

// Sleep waits for a duration. If the context ends first, it returns the context's cause.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

// Retry calls attempt at once, and then after each interval for as long as it asks for another. It returns the error
// of the last attempt, or the context's cause if that ends during a pause. The timeout interrupts no attempt: the first
// attempt that ends after it is the last.
func Retry(
	ctx context.Context, pause Pause, interval, timeout time.Duration, attempt func() (again bool, err error),
) error {
	for began := time.Now(); ; {
		if again, err := attempt(); !again || time.Since(began) > timeout {
			return err
		}
		if err := pause(ctx, interval); err != nil {
			return err
		}
	}
}

// Until is like Retry, but waits for a condition. Any error of isMet ends the wait. After the timeout, Until returns
// ErrTimeout.
func Until(ctx context.Context, pause Pause, interval, timeout time.Duration, isMet func() (bool, error)) error {
	return Retry(ctx, pause, interval, timeout, func() (bool, error) {
		if met, err := isMet(); met || err != nil {
			return false, err
		}
		return true, ErrTimeout
	})
}
