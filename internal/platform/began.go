package platform

import (
	"context"
	"time"
)

type beganKey struct{}

// WithBegan returns a context that carries the start time of the run. The worker calls it.
func WithBegan(ctx context.Context, moment time.Time) context.Context {
	return context.WithValue(ctx, beganKey{}, moment)
}

// Began returns when the run started on this host, or zero outside a run. Log lines older than that may describe faults
// that have since been fixed.
func Began(ctx context.Context) time.Time {
	moment, ok := ctx.Value(beganKey{}).(time.Time)
	if !ok {
		return time.Time{}
	}
	return time.Now().Add(-time.Since(moment)) // the run may have changed the clock since then
}
