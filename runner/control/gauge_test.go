package control

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

type slowRole struct {
	apply func(context.Context, *runner.Target) error
}

func (*slowRole) Validate(*runner.View) {}

func (r *slowRole) Apply(ctx context.Context, t *runner.Target) error { return r.apply(ctx, t) }

// slowCopy moves at 20 MB/s for some time, and needs 30 hours.
type slowCopy struct {
	began time.Time
	moves time.Duration
}

const copyTime = 30 * time.Hour

func (c slowCopy) read(context.Context) (gauge.Reading, error) {
	return gauge.Reading{
		What: "copy", Unit: gauge.Bytes, Total: 20e6 * int64(copyTime/time.Second),
		Done: 20e6 * int64(min(time.Since(c.began), c.moves)/time.Second),
	}, nil
}

func (c slowCopy) explainMissing(ctx context.Context, _ modules.Reader) (string, error) {
	reading, err := c.read(ctx)
	if gauge.Report(ctx, reading); reading.Left() > 0 {
		return "it is incomplete", err
	}
	return "", err
}

func (c slowCopy) wait(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx,
		modules.Until{Name: "copy", Deadline: gauge.Standstill, Met: c.explainMissing, Every: time.Minute})
}

// change is read every two seconds, which is more frames than a play may otherwise send.
func (c slowCopy) change(ctx context.Context, t *runner.Target) error {
	return c.changeWithReadsOf(ctx, t, 400*time.Millisecond)
}

// changeWithReadsOf has a gauge that takes time, and so is read once in five times that time.
func (c slowCopy) changeWithReadsOf(ctx context.Context, t *runner.Target, readTime time.Duration) error {
	read := func(ctx context.Context) (gauge.Reading, error) {
		time.Sleep(readTime) // the cost of the reading, on synctest's clock: no real time passes
		return c.read(ctx)
	}
	command := func(ctx context.Context) error {
		ctx, cancel := gauge.WithTimeout(ctx, gauge.Deadline, nil)
		defer cancel()
		return modules.Pause(ctx, copyTime)
	}
	return t.Ensure(ctx, modules.Always("copy", modules.Change{Deadline: gauge.Deadline,
		Apply: func(ctx context.Context, _ modules.Host) error {
			return gauge.Watch(ctx, gauge.Standstill, read, command)
		}}))
}

func (c slowCopy) loopBetweenSteps(ctx context.Context, t *runner.Target) error {
	for range copyTime / time.Minute {
		time.Sleep(time.Minute)
		c.explainMissing(ctx, t)
	}
	return nil
}

type copyMethod func(slowCopy, context.Context, *runner.Target) error

func (l *lab) runCopy(method copyMethod, moves time.Duration) (Summary, time.Duration) {
	c := slowCopy{time.Now(), moves}
	l.more = runner.Registry{{Name: "slow", New: func() runner.Role {
		return &slowRole{func(ctx context.Context, t *runner.Target) error { return method(c, ctx, t) }}
	}}}
	summary, problems := l.run(oneHost, "- {name: mine, hosts: all, roles: [slow]}\n", func(*Options) {})
	if problems != "" {
		l.t.Fatal(problems)
	}
	return summary, time.Since(c.began)
}

func TestStepOfThirtyHours(t *testing.T) {
	for name, method := range map[string]copyMethod{
		"wait": slowCopy.wait, "change": slowCopy.change, "between steps": slowCopy.loopBetweenSteps,
	} {
		t.Run(name, func(t *testing.T) {
			inSynctest(t, func(t *testing.T, l *lab) {
				if summary, took := l.runCopy(method, copyTime); !summary.OK() || took < copyTime {
					t.Fatalf("after %s: %+v", took, l.events[len(l.events)-1].Failure)
				}
				half, _ := lists.Find(l.events, func(e runner.Event) bool { return 2*e.Figures["done"] > e.Figures["total"] })
				left := time.Duration(half.Figures["left_ms"]) * time.Millisecond
				if !strings.HasPrefix(half.Why, "copy: 1.1 TB of 2.2 TB, 20 MB/s, 1") || left.Round(time.Hour) != copyTime/2 {
					t.Errorf("at half: %s, %v", half.Why, half.Figures)
				}
			})
		})
	}
}

func TestLongDeadlineNeedsNoGauge(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		summary, took := l.runCopy(func(_ slowCopy, ctx context.Context, t *runner.Target) error {
			return t.Ensure(ctx, modules.Always("own", modules.Change{Deadline: 48 * time.Hour,
				Apply: func(ctx context.Context, _ modules.Host) error { return modules.Pause(ctx, copyTime) }}))
		}, 0)
		if !summary.OK() || took < copyTime {
			t.Errorf("after %s: %+v", took, summary)
		}
	})
}

func TestStandstillFailsTheStep(t *testing.T) {
	for name, method := range map[string]copyMethod{"wait": slowCopy.wait, "change": slowCopy.change} {
		t.Run(name, func(t *testing.T) {
			inSynctest(t, func(t *testing.T, l *lab) {
				summary, took := l.runCopy(method, 3*time.Hour)
				failures := ""
				for _, e := range l.events {
					failures += valueOrZero(e.Failure).String()
				}
				if !summary.Kinds[advice.KindFailed] || took.Round(time.Minute) != 3*time.Hour+gauge.Standstill ||
					!strings.Contains(failures, "copy made no progress for 10m0s (at 216 GB of 2.2 TB)") {
					t.Errorf("after %s: %v, %s", took, summary.Kinds, failures)
				}
			})
		})
	}
}

func TestStoppedRunLetsAMovingChangeEnd(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		l.stop = make(chan struct{})
		time.AfterFunc(29*time.Hour, func() { close(l.stop) })
		change := func(c slowCopy, ctx context.Context, t *runner.Target) error {
			return c.changeWithReadsOf(ctx, t, 4*time.Second)
		}
		if summary, took := l.runCopy(change, copyTime); summary.Hosts["db1"].Changed != 1 {
			t.Errorf("after %s: %+v", took, summary)
		}
	})
}

func TestInterruptedWaitCanWarn(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		l.stop = make(chan struct{})
		time.AfterFunc(time.Hour, func() { close(l.stop) })
		summary, took := l.runCopy(func(c slowCopy, ctx context.Context, t *runner.Target) error {
			defer t.Warn("the copy goes on")
			return c.wait(ctx, t)
		}, copyTime)
		hasWarned := false
		for _, e := range l.events {
			hasWarned = hasWarned || e.Why == "the copy goes on"
		}
		if !summary.Kinds[advice.KindInterrupted] || took > time.Hour+time.Minute || !hasWarned {
			t.Errorf("after %s: %+v, warned: %t", took, summary, hasWarned)
		}
	})
}
