package runner

import (
	"context"
	"time"
)

type beganKey struct{}

// WithBegan returns the context of a run that began at a moment. The worker calls it.
func WithBegan(ctx context.Context, moment time.Time) context.Context {
	return context.WithValue(ctx, beganKey{}, moment)
}

// Began returns when the run began on this host, or zero outside of a run. Older lines of a log
// may tell of faults that have been repaired.
func Began(ctx context.Context) time.Time {
	moment, ok := ctx.Value(beganKey{}).(time.Time)
	if !ok {
		return time.Time{}
	}
	return time.Now().Add(-time.Since(moment)) // the run may have set the clock since
}
