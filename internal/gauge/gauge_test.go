package gauge

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/base/poll"
)

func TestWhatRenewsAWait(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct {
		at   func(second int64) Reading
		ends time.Duration
	}{
		"rising":     {func(s int64) Reading { return Reading{Done: s} }, never},
		"still":      {func(int64) Reading { return Reading{Done: 7} }, time.Minute},
		"pulse":      {func(s int64) Reading { return Reading{Pulse: 1 + s%2} }, never},
		"lost pulse": {func(s int64) Reading { return Reading{Pulse: s % 2} }, time.Minute},
		"one retry":  {func(s int64) Reading { return Reading{Done: s % 2000} }, never},
		"crash loop": {func(s int64) Reading { return Reading{Done: s % 60} }, 5 * time.Minute},
		"catching up": {func(s int64) Reading {
			return Reading{IsBacklog: true, Done: 3 * s, Total: 1e6 + 2*s}
		}, never},
		"falling behind": {func(s int64) Reading {
			return Reading{IsBacklog: true, Done: 2 * s, Total: 1e6 + 3*s}
		}, time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, wait := time.Now(), StartWait(t.Context(), time.Minute)
			defer wait.Stop()
			for second := int64(0); wait.Err() == nil && time.Since(began) < never; second++ {
				reading := c.at(second)
				reading.What = name
				poll, cancel := WithTimeout(wait, time.Second, nil)
				Report(poll, reading)
				cancel()
				time.Sleep(time.Second)
			}
			if took := time.Since(began).Round(time.Minute); took != c.ends {
				t.Errorf("%s: ended after %s, want %s", name, took, c.ends)
			}
		})
	}
}

// A probe beside the work, or the gauge's own query, must not hang for as long as the work lasts.
func TestOnlyTheWatchedWorkIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		step, cancel := WithTimeout(t.Context(), time.Minute, nil)
		defer cancel()
		probe, cancel := WithTimeout(step, 5*time.Second, nil)
		defer cancel()
		read := func(context.Context) (Reading, error) { return Reading{What: "copy", Done: time.Now().Unix()}, nil }
		if err := Watch(step, time.Minute, read, func(ctx context.Context) error {
			command, cancel := WithTimeout(ctx, 5*time.Second, nil)
			defer cancel()
			return poll.Sleep(command, time.Hour)
		}); err != nil {
			t.Fatal(err)
		}
		if !errors.Is(probe.Err(), context.DeadlineExceeded) {
			t.Errorf("the probe: %v", probe.Err())
		}
	})
}

func TestTimeoutWithoutAGaugeIsLikeTheStandardOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late, due := errors.New("late"), time.Now().Add(time.Minute)
		ctx, cancel := WithTimeout(Shorten(t.Context(), time.Second), time.Minute, late)
		defer cancel()
		child, cancel := context.WithCancel(ctx)
		defer cancel()
		<-child.Done()
		deadline, _ := child.Deadline()
		if !deadline.Equal(due) || !time.Now().Equal(due) {
			t.Errorf("deadline %s, ended at %s", deadline, time.Now())
		}
		if !errors.Is(child.Err(), context.DeadlineExceeded) || !errors.Is(context.Cause(child), late) {
			t.Errorf("%v, %v", child.Err(), context.Cause(child))
		}
	})
}

func TestUnreadGaugeIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read := func(context.Context) (Reading, error) { return Reading{}, errors.New("no such file") }
		err := Watch(t.Context(), time.Minute, read, func(ctx context.Context) error { return poll.Sleep(ctx, time.Hour) })
		if err == nil {
			t.Fatal("no error")
		}
		if want := "timed out after 1m0s; its progress cannot be read: no such file"; err.Error() != want {
			t.Error(err)
		}
	})
}

func TestRatesAndTimeLeft(t *testing.T) {
	for want, at := range map[string]func(second int64) Reading{
		"100 MB of 400 MB, 1.0 MB/s, 5 min left": func(s int64) Reading {
			return Reading{Unit: Bytes, Done: s * 1e6, Total: 4e8}
		},
		"40 MB of 80 MB, 1.0 MB/s, 40 s left": func(s int64) Reading { // after a slow start
			return Reading{Unit: Bytes, Done: max(0, s-60) * 1e6, Total: 8e7}
		},
		"50 tables, 30/min": func(s int64) Reading { return Reading{Unit: "tables", Done: s / 2} },
		"90 GB behind, 60 MB/s while 50 MB/s are added, 2 h 30 min left": func(s int64) Reading {
			return Reading{Unit: Bytes, IsBacklog: true, Done: s * 6e7, Total: 91e9 + s*5e7}
		},
		"1.0 GB behind, 40 MB/s while 50 MB/s are added": func(s int64) Reading {
			return Reading{Unit: Bytes, IsBacklog: true, Done: s * 4e7, Total: s * 5e7}
		},
	} {
		var meter Meter
		var p Progress
		for second := range int64(101) {
			p = meter.Add(at(second), time.Unix(second, 0))
		}
		if got := p.Describe(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
