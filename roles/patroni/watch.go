package patroni

import (
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/failover"
	"github.com/pgrun/pgrun/roles/patroni/internal/watch"
	"github.com/pgrun/pgrun/runner"
)

// The values of early_failover.
const (
	earlyAuto = "auto"
	earlyOn   = "on"
	earlyOff  = "off"
)

// crashLimit is about what a failover takes. A crashed leader that needs longer is replaced sooner than restarted.
const crashLimit = 2 * time.Second

func (r *Role) validateEarlyFailover(v *runner.View) {
	switch {
	case !slices.Contains([]string{earlyAuto, earlyOn, earlyOff}, r.EarlyFailover):
		v.Problem("early_failover", "%q is not a mode; use \"auto\", \"on\" or \"off\"", r.EarlyFailover)
	case r.EarlyFailover == earlyOn && !r.isSynchronous(v):
		v.Warning("early_failover", "has no effect while synchronous_mode is off, since a false alarm would lose commits")
	}
}

// ensureWatch runs the watch with every preset: it also stops a primary that has been replaced.
func (r *Role) ensureWatch(ctx context.Context, t *runner.Target) error {
	var limits failover.Limits
	if timing := r.resolveTiming(); timing.IsEarly {
		limits.Silence = time.Duration(timing.Silence) * time.Second
		if !timing.AwaitsRestart {
			limits.Crash = crashLimit
		}
	}
	return watch.Ensure(ctx, t, limits)
}
