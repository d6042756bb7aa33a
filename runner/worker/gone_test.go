package worker

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

// Waiting does not bring back a host that died during another host's rolling step. The gate does wait for a host that
// responds again, or that refuses connections while its service starts.
func TestAHostThatIsGoneIsNotWaitedForLong(t *testing.T) {
	for name, c := range map[string]struct {
		fault  error
		within time.Duration
	}{
		"no route":  {syscall.EHOSTUNREACH, time.Minute + time.Second},
		"no answer": {&neterr.NoAnswerError{Within: 4 * time.Second}, time.Minute + time.Second},
		"refused":   {syscall.ECONNREFUSED, 5*time.Minute + time.Second},
	} {
		lock := filepath.Join(t.TempDir(), "lock")
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var acted time.Time
				role := &scripted{actions: []runner.Action{{
					Name: "restart", Settle: 5 * time.Minute,
					Do: func(context.Context, *runner.Target) error { acted = time.Now(); return nil },
					Gate: func(context.Context, *runner.Observer) error {
						if acted.IsZero() {
							return nil
						}
						return runner.Refusing("db2: %w", c.fault)
					},
				}}}
				b := startBench(t, role, lock, time.Hour)
				b.setup(false)
				b.send(wire.Request{Turn: &wire.Action{Role: "scripted", Name: "restart"}})
				reply := b.receive()
				for reply.Done == nil {
					reply = b.receive()
				}
				waited := time.Since(acted)
				if waited > c.within || waited < c.within-2*time.Second {
					t.Errorf("waited %s", waited)
				}
				want := fmt.Sprintf("still unhealthy %s after restart", waited.Round(time.Second))
				if f := reply.Done.Failure; f == nil || !strings.Contains(f.Error(), want) {
					t.Errorf("%+v, want %q", f, want)
				}
				_ = b.in.Close()
				<-b.ended
			})
		})
	}
}
