package patroni

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/runner"
)

// promotionReason is what PostgreSQL writes to a history file if no recovery target has ended the timeline.
const promotionReason = "no recovery target specified"

// showHistory reports the timelines and the restores. What it cannot read is no fault: another member may, and the
// controller says if none does.
func (r *Role) showHistory(ctx context.Context, o *runner.Observer, _ history.Period) (runner.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, rest.Deadline)
	defer cancel()
	ends, err := rest.Of(o.Host).History(ctx, o)
	timing := r.resolveTiming()
	known := history.Patroni{TTL: time.Duration(timing.TTL) * time.Second, HasTimelines: err == nil}
	if timing.IsEarly {
		known.Silence = time.Duration(timing.Silence) * time.Second
	}
	for _, end := range ends {
		known.Timelines = append(known.Timelines, history.Timeline{
			Number: end.Timeline + 1, Time: end.Time, Leader: end.Leader, HasTarget: end.Reason != promotionReason,
		})
	}
	restores, _ := restorestate.ReadPast(ctx, o.Get, o.View)
	for _, past := range restores {
		known.Restores = append(known.Restores, history.Restore{Began: past.Began, At: past.At, To: past.To})
	}
	return runner.Status{Records: []runner.Record{record.New(known)}}, nil
}
