package handover_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/member/handover"
	"github.com/pgrun/pgrun/runner"
)

// curve returns the MB that are done and due after some seconds.
type curve func(seconds float64) (done, total float64)

func newSteady(behind, rate, growth float64) curve {
	return func(s float64) (float64, float64) { return rate * s, behind + growth*s }
}

func newBacklog(at curve) handover.Backlog {
	began := time.Now()
	return handover.Backlog{Slack: time.Second, Read: func(context.Context, modules.Reader) (gauge.Reading, error) {
		if at == nil {
			return gauge.Reading{}, errors.New("no route")
		}
		done, total := at(time.Since(began).Seconds())
		return gauge.Reading{What: "WAL", Unit: gauge.Bytes, Done: int64(done * 1e6), Total: int64(total * 1e6),
			IsBacklog: true}, nil
	}}
}

func runStep(ctx context.Context, h modules.Host, step modules.Module) error {
	change, err := step.Check(ctx, h)
	if change == nil {
		return err
	}
	return change.Apply(ctx, h)
}

func TestWaitEndsWhenTheBacklogIsSmallOrDoesNotShrink(t *testing.T) {
	for name, c := range map[string]struct {
		at      curve
		seconds float64
		refusal string
	}{
		"idle":                {newSteady(0, 0, 0), 0, ""},
		"keeps up at 50 MB/s": {newSteady(31, 50, 50), 1, ""},
		"slow":                {newSteady(360, 2.5, 0), 143, ""},
		"for 30 hours":        {newSteady(108051, 51, 50), 108000, ""},
		"after a burst":       {func(s float64) (float64, float64) { return 10 * s, 100 + 50*min(s, 20) }, 109, ""},
		"falls behind":        {newSteady(360, 30, 50), 60, "30 MB/s are done while 50 MB/s are added"},
		"stays behind":        {newSteady(360, 50, 50), 60, "360 MB behind"},
		"frozen, and tiny":    {newSteady(0.001, 0, 0), 60, "does not shrink"},
		"freezes later":       {func(s float64) (float64, float64) { return 50 * min(s, 10), 600 }, 120, "100 MB behind"},
		"cannot be read":      {nil, 60, "no route"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := runStep(t.Context(), fake.New(), handover.Wait("wait", newBacklog(newSteady(0, 0, 0)), newBacklog(c.at)))
			if (err != nil) != (c.refusal != "") || runner.IsRefused(err) != (err != nil) ||
				!strings.Contains(fmt.Sprint(err), c.refusal) || time.Since(began).Seconds() != c.seconds {
				t.Errorf("%s: after %s: %v", name, time.Since(began), err)
			}
		})
	}
}

func TestForecastGivesTheWaitAndTheRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, err := handover.Forecast(t.Context(), fake.New(), newBacklog(newSteady(25, 50, 50)),
			newBacklog(newSteady(620, 60, 50)), newBacklog(newSteady(1, 0, 0)))
		if err != nil {
			t.Fatal(err)
		}
		wait, _ := all[1].TimeLeft()
		if !all[0].IsSmall || all[0].Rest != time.Second/2 || all[1].IsSmall || wait != time.Minute ||
			all[1].Rest != time.Second || all[2].IsSmall || all[2].Rest != time.Second {
			t.Errorf("%+v", all)
		}
	})
}
