package modules_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/base/rounds"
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
		"after its end":  {rounds.End, 2},
		"after a pause":  {func(ctx context.Context) { modules.Pause(ctx, time.Millisecond) }, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, asked := rounds.Start(t.Context()), 0
			ask := func() (int, error) { asked++; return asked, nil }
			rounds.Recall(ctx, question("leader"), ask)
			c.between(ctx)
			if got, _ := rounds.Recall(ctx, question("leader"), ask); got != c.asked {
				t.Errorf("%s: answer %d, want %d", name, got, c.asked)
			}
		})
	}
}

func TestNothingIsCachedWithoutARoundOrAfterAnError(t *testing.T) {
	type question string
	for ctx, err := range map[context.Context]error{t.Context(): nil, rounds.Start(t.Context()): errors.New("down")} {
		rounds.Recall(ctx, question("leader"), func() (string, error) { return "db1", err })
		if got, _ := rounds.Recall(ctx, question("leader"), func() (string, error) { return "db2", nil }); got != "db2" {
			t.Errorf("with the error %v: %s", err, got)
		}
	}
}

func TestRoundClosesCachedValuesOnce(t *testing.T) {
	type address string
	ctx, opened, closed := rounds.Start(t.Context()), 0, 0
	open := func() (int, func()) { opened++; return opened, func() { closed++ } }
	rounds.Keep(ctx, address("a"), open)
	rounds.Keep(ctx, address("a"), open)
	rounds.End(ctx)
	rounds.End(ctx)
	if _, kept := rounds.Keep(ctx, address("a"), open); kept || opened != 1 || closed != 1 {
		t.Errorf("kept %v, opened %d, closed %d", kept, opened, closed)
	}
}
