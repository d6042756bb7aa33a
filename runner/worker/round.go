package worker

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/internal/base/rounds"
)

// maxRoundIdle is how long a round waits for the next request. It may hold a connection to PostgreSQL.
const maxRoundIdle = time.Second

// sharedRound lets the requests of a run that changes nothing share their reads and connections. Starting psql and TLS
// for each play would be much of that run's time.
type sharedRound struct {
	last context.Context // nil if no round is kept
	idle *time.Timer
}

// begin returns the context for a request, and the function to call after the request.
func (r *sharedRound) begin(ctx context.Context, quiet bool) (context.Context, func()) {
	if quiet && r.last != nil && r.idle.Stop() {
		ctx = rounds.Continue(ctx, r.last)
	} else {
		r.end()
		ctx = rounds.Start(ctx)
	}
	if !quiet {
		return ctx, func() { rounds.End(ctx) }
	}
	return ctx, func() { r.last, r.idle = ctx, time.AfterFunc(maxRoundIdle, func() { rounds.End(ctx) }) }
}

func (r *sharedRound) end() {
	if r.last != nil {
		r.idle.Stop()
		rounds.End(r.last)
		r.last = nil
	}
}
