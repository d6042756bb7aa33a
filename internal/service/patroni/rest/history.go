package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// TimelineEnd is an entry of Patroni's history.
type TimelineEnd struct {
	Timeline int
	LSN      int64  // at which it ended
	Reason   string // from PostgreSQL's history file
	// Time and Leader, which is the new one, are missing if that member did not live to record them.
	Time   time.Time
	Leader string
}

// UnmarshalJSON reads [timeline, LSN, reason, time, leader].
func (e *TimelineEnd) UnmarshalJSON(text []byte) error {
	var at string
	if err := json.Unmarshal(text, &[]any{&e.Timeline, &e.LSN, &e.Reason, &at, &e.Leader}); err != nil {
		return fmt.Errorf("an entry of the history: %w", err)
	}
	e.Time, _ = time.Parse(time.RFC3339, at) // it may be missing
	return nil
}

// History returns the ends of the timelines, oldest first. It fails if the member cannot read etcd.
func (a API) History(ctx context.Context, r modules.Reader) (ends []TimelineEnd, err error) {
	err = a.getJSON(ctx, r, "/history", &ends)
	return ends, err
}
