package modules_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
)

func TestRoundCachesUntilAChange(t *testing.T) {
	type question string
	for name, c := range map[string]struct {
		between func(context.Context)
		asked   int
	}{
		"at once":        {func(context.Context) {}, 1},
		"a second later": {func(context.Context) { time.Sleep(time.Second) }, 2},
		"after its end":  {modules.EndRound, 2},
		"after a pause":  {func(ctx context.Context) { modules.Pause(ctx, time.Millisecond) }, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, asked := modules.WithRound(t.Context()), 0
			ask := func() (int, error) { asked++; return asked, nil }
			modules.Recall(ctx, question("leader"), ask)
			c.between(ctx)
			if got, _ := modules.Recall(ctx, question("leader"), ask); got != c.asked {
				t.Errorf("%s: answer %d, want %d", name, got, c.asked)
			}
		})
	}
}

func TestNothingIsCachedWithoutARoundOrAfterAnError(t *testing.T) {
	type question string
	for ctx, err := range map[context.Context]error{t.Context(): nil, modules.WithRound(t.Context()): errors.New("down")} {
		modules.Recall(ctx, question("leader"), func() (string, error) { return "db1", err })
		if got, _ := modules.Recall(ctx, question("leader"), func() (string, error) { return "db2", nil }); got != "db2" {
			t.Errorf("with the error %v: %s", err, got)
		}
	}
}

func TestRoundClosesCachedValuesOnce(t *testing.T) {
	type address string
	ctx, opened, closed := modules.WithRound(t.Context()), 0, 0
	open := func() (int, func()) { opened++; return opened, func() { closed++ } }
	modules.Keep(ctx, address("a"), open)
	modules.Keep(ctx, address("a"), open)
	modules.EndRound(ctx)
	modules.EndRound(ctx)
	if _, kept := modules.Keep(ctx, address("a"), open); kept || opened != 1 || closed != 1 {
		t.Errorf("kept %v, opened %d, closed %d", kept, opened, closed)
	}
}
