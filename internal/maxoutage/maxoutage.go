// Package maxoutage carries --max-outage from the command line to the step that stops a leader. That step knows more
// than the plan did, and may come hours later.
package maxoutage

import (
	"context"
	"time"
)

type limitKey struct{}

// With returns a context with a limit on the write outage of each step.
func With(ctx context.Context, limit time.Duration) context.Context {
	return context.WithValue(ctx, limitKey{}, limit)
}

// Of returns the limit, or 0 if there is none.
func Of(ctx context.Context) time.Duration {
	limit, _ := ctx.Value(limitKey{}).(time.Duration)
	return limit
}
