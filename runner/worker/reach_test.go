package worker

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func TestAStepAsksForANewConnection(t *testing.T) {
	for name, c := range map[string]struct {
		answer wire.Answer
		want   string
	}{
		"reached":  {wire.Answer{}, ""},
		"failed":   {wire.Answer{Failed: "no route to host"}, "no route to host"},
		"in place": {wire.Answer{Inside: true}, platform.ErrNobodyOutside.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			var got error
			role := &scripted{apply: func(ctx context.Context, t *runner.Target) error {
				return t.Ensure(ctx, modules.Always("firewall", modules.Change{Apply: func(ctx context.Context, _ modules.Host) error {
					got = t.Reach(ctx)
					return nil
				}}))
			}}
			b := startBench(t, role, filepath.Join(t.TempDir(), "lock"), time.Minute)
			b.setup(false)
			b.send(wire.Request{Apply: &wire.Apply{Roles: []string{"scripted"}}})
			if asked := b.receive(); asked.Ask != wire.AskReach {
				t.Fatalf("asked %+v", asked)
			}
			c.answer.Number = 1
			b.send(wire.Request{Answer: &c.answer})
			if done := b.receive().Done; done == nil || done.Failure != nil {
				t.Fatalf("%+v", done)
			}
			if c.want == "" && got != nil || c.want != "" && (got == nil || got.Error() != c.want) ||
				c.answer.Inside != errors.Is(got, platform.ErrNobodyOutside) {
				t.Errorf("got %v", got)
			}
		})
	}
}
