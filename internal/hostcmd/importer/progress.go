package importer

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
)

// progress is the gauge of a task.
type progress struct {
	mu      sync.Mutex
	reading gauge.Reading
	beats   int64
}

func (p *progress) set(reading gauge.Reading) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reading = reading
}

func (p *progress) beat() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.beats++
}

func (p *progress) read() gauge.Reading {
	p.mu.Lock()
	defer p.mu.Unlock()
	reading := p.reading
	reading.Pulse += p.beats
	return reading
}

// selectIsBusy finds a long statement of the import that waits for nobody. A scan has no other gauge on a server whose
// processes cannot be seen.
const selectIsBusy = `SELECT EXISTS (SELECT FROM pg_catalog.pg_stat_activity
  WHERE application_name OPERATOR(pg_catalog.=) 'pgrun_import' AND state OPERATOR(pg_catalog.=) 'active'
    AND backend_type OPERATOR(pg_catalog.<>) 'walsender'
    AND pg_catalog.now() OPERATOR(pg_catalog.-) query_start OPERATOR(pg_catalog.>) '1 s'
    AND coalesce(wait_event_type, '') OPERATOR(pg_catalog.<>) ALL ('{Lock,IPC,Client}'))`

// publishProgress writes the gauge to a file whenever it changes, and finds out why if it does not. A failure only
// hides the progress.
//
// Bounded: it ends with the operation.
func (t *task) publishProgress(ctx context.Context, dir string, local, source *session) {
	sender := source
	if t.IsReverse {
		sender = local
	}
	var last, shown gauge.Reading
	var blocker *Blocker
	for round := 1; modules.Pause(ctx, time.Second) == nil; round++ {
		reading := t.progress.read()
		if round%5 == 0 && (reading == last || blocker != nil) {
			if isBusy(ctx, local) || isBusy(ctx, source) {
				t.progress.beat()
			}
			blocker = publishBlocker(ctx, dir, sender, blocker)
		}
		if last = reading; blocker != nil {
			reading.What += ", held up by " + blocker.String()
		}
		if reading != shown {
			text, _ := json.Marshal(reading)
			_ = atomicfile.Publish(dir+ProgressFile, string(text))
		}
		shown = reading
	}
}

// publishBlocker returns the transaction for which the task waits, or nil. A known one keeps its first age, since a
// gauge with a new name would count as progress.
func publishBlocker(ctx context.Context, dir string, sender *session, known *Blocker) *Blocker {
	found := findBlocker(ctx, sender)
	text, _ := json.Marshal(Stall{Blocker: found, Seen: time.Now()})
	_ = atomicfile.Publish(dir+StallFile, string(text))
	if found != nil && known != nil && found.PID == known.PID && found.GID == known.GID {
		return known
	}
	return found
}

func isBusy(ctx context.Context, s *session) bool {
	defer s.close(ctx)
	is, _ := s.queryBool(ctx, selectIsBusy)
	return is
}
