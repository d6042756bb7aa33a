package poll

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestUntil(t *testing.T) {
	failed, stopped := errors.New("failed"), errors.New("stopped")
	for name, c := range map[string]struct {
		timeout       time.Duration
		metAt, failAt int
		want          error
		took          time.Duration
	}{
		"at once":                    {timeout: time.Minute, metAt: 1},
		"later":                      {timeout: time.Minute, metAt: 3, took: 4 * time.Second},
		"an error ends the wait":     {timeout: time.Minute, failAt: 2, want: failed, took: 2 * time.Second},
		"timeout":                    {timeout: 5 * time.Second, want: ErrTimeout, took: 6 * time.Second},
		"one look after the timeout": {timeout: 5 * time.Second, metAt: 4, took: 6 * time.Second},
		"the context ends":           {timeout: NoTimeout, want: stopped, took: time.Hour + time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeoutCause(t.Context(), time.Hour+time.Second, stopped)
				defer cancel()
				began, calls := time.Now(), 0
				err := Until(ctx, Sleep, 2*time.Second, c.timeout, func() (bool, error) {
					if calls++; calls == c.failAt {
						return false, failed
					}
					return calls == c.metAt, nil
				})
				if took := time.Since(began); !errors.Is(err, c.want) || took != c.took {
					t.Errorf("got %v after %s, want %v after %s", err, took, c.want, c.took)
				}
			})
		})
	}
}

func TestRetryReturnsTheLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var last error
		pauses := 0
		pause := func(ctx context.Context, d time.Duration) error {
			pauses++
			return Sleep(ctx, d)
		}
		err := Retry(t.Context(), pause, 2*time.Second, 5*time.Second, func() (bool, error) {
			last = errors.New("busy")
			return true, last
		})
		if !errors.Is(err, last) || pauses != 3 {
			t.Errorf("got %v after %d pauses", err, pauses)
		}
	})
}
