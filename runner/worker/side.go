package worker

import (
	"context"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/engine"
	"github.com/pgrun/pgrun/internal/run/wire"
)

// reportSide replies whether the cluster accepts writes.
func (s *session) reportSide(ctx context.Context, query wire.SideQuery) wire.Reply {
	done := &wire.Done{}
	for _, entry := range s.worker.Registry {
		if reporter, is := entry.New().(platform.SideReporter); is {
			done.Failure = s.engine.Failure(engine.Guard(func() error {
				o := s.newObserver(entry.Name)
				o.Reader = s.worker.Host // bypass check mode, which would cache the results
				done.Side = reporter.Side(ctx, o, query.Settings)
				return nil
			}))
		}
	}
	return wire.Reply{Done: done}
}

// leftMeanwhile returns the hosts that have left the run, as last reported by the controller.
func (s *session) leftMeanwhile() []string {
	if left := s.left.Load(); left != nil {
		return *left
	}
	return nil
}
