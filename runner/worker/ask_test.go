package worker

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func TestALateAnswerIsNotTakenForTheNextRequest(t *testing.T) {
	var got error
	askTwice := func(target *runner.Target) func(context.Context, modules.Host) error {
		return func(ctx context.Context, _ modules.Host) error {
			ended, cancel := context.WithCancel(ctx)
			cancel()
			_ = target.Reach(ended)
			got = target.Reach(ctx)
			return nil
		}
	}
	role := &scripted{apply: func(ctx context.Context, target *runner.Target) error {
		return target.Ensure(ctx, modules.Always("ask", modules.Change{Apply: askTwice(target)}))
	}}
	b := startBench(t, role, filepath.Join(t.TempDir(), "lock"), time.Minute)
	b.setup(false)
	b.send(wire.Request{Apply: &wire.Apply{Roles: []string{"scripted"}}})
	first, second := b.receive(), b.receive()
	b.send(wire.Request{Answer: &wire.Answer{Number: first.Number}})
	b.send(wire.Request{Answer: &wire.Answer{Number: second.Number, Failed: "refused"}})
	if done := b.receive().Done; done == nil || got == nil || got.Error() != "refused" {
		t.Errorf("the second request has got %v", got)
	}
}
