package probe

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Connections is how many the role may have: those of mostWrites, and one that is kept through
// each of eight endpoints.
const Connections = 16

const (
	// overlap is the time after which another write begins beside one that hangs.
	overlap = 150 * time.Millisecond
	// mostWrites may be in flight through all endpoints together, and one through each in
	// any case. More would keep the leader and this host from their own work.
	mostWrites = 8
	// mostPooled may wait at a pooler. They fail with the server, not one after the other.
	mostPooled = 2
	// resumeDeadline is how long clients may be unable to write after a change:
	// twice what the balancers' checks take with the slowest preset.
	resumeDeadline = 2 * time.Minute
)

// stream makes the writes through one endpoint.
type stream struct {
	Endpoint
	most     int // writes in flight
	mu       sync.Mutex
	began    time.Time
	attempts []*attempt // in the order in which they began
	before   float64    // when the server took the write before the change; 0 if that is not known
	steady   []float64  // when the server took writes over one connection that was kept
	ended    chan struct{}
}

// newStream returns one of several.
func newStream(e Endpoint, several int) *stream {
	most := max(1, mostWrites/several)
	if e.Pooled {
		most = min(most, mostPooled)
	}
	return &stream{Endpoint: e, most: most, began: time.Now(), ended: make(chan struct{}, 1)}
}

// run writes until ctx ends: one write after the other, and others beside one
// that hangs.
func (s *stream) run(ctx context.Context, write func() (at float64, err error)) {
	var group sync.WaitGroup
	defer group.Wait()
	for ctx.Err() == nil {
		if a := s.begin(time.Now()); a != nil {
			group.Go(func() {
				at, err := write()
				if ctx.Err() == nil {
					s.end(a, time.Now(), at, err)
				}
			})
		}
		wait := time.NewTimer(overlap)
		select {
		case <-ctx.Done():
		case <-wait.C:
		case <-s.ended:
			_ = modules.Pause(ctx, pauseBetween) // the loop itself sees the end of ctx
		}
		wait.Stop()
	}
}

// begin returns nil while enough writes are in flight.
func (s *stream) begin(now time.Time) *attempt {
	s.mu.Lock()
	defer s.mu.Unlock()
	inFlight := 0
	for _, a := range s.attempts {
		if a.ended.IsZero() {
			inFlight++
		}
	}
	if inFlight >= s.most {
		return nil
	}
	a := &attempt{began: now}
	s.attempts = append(s.attempts, a)
	return a
}

func (s *stream) end(a *attempt, now time.Time, at float64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a.ended, a.at, a.err = now, at, err
	select {
	case s.ended <- struct{}{}:
	default:
	}
}

// outage returns the longest one so far.
func (s *stream) outage() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if longest, ok := s.kept(); ok {
		return longest
	}
	return longestOutage(s.began, s.attempts)
}

// resumed reports whether every client can write again: a write was acknowledged
// that began after the given moment and after the last failure, and no earlier one
// hangs. The error is that of the last failure.
func (s *stream) resumed(after time.Time) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	for _, a := range s.attempts {
		if a.ended.After(after) && a.refused(s.attempts) {
			after, err = a.ended, a.err
		}
	}
	for _, a := range s.attempts {
		if a.ended.IsZero() {
			return false, err
		}
		if a.err == nil && a.began.After(after) {
			return true, nil
		}
	}
	return false, err
}

// waitForWrites waits until every client can write again through every stream.
func waitForWrites(ctx context.Context, streams []*stream) error {
	now := time.Now()
	late, cancel := context.WithTimeout(ctx, resumeDeadline)
	defer cancel()
	for _, s := range streams {
		for {
			resumed, err := s.resumed(now)
			if resumed {
				break
			}
			if modules.Pause(late, pauseBetween) != nil {
				return modules.Hint(fmt.Errorf("for %s nobody could write through %s: %w", time.Since(now).Round(time.Second), s.Name, err),
					"see the statistics page of HAProxy on %s and `patronictl list`", s.Name)
			}
		}
	}
	return nil
}

const (
	// writeOnce commits a record without a meaning: a few bytes of WAL, which a
	// synchronous standby must confirm like any other. It says when that was done, by the
	// server's clock.
	writeOnce = `BEGIN\; SELECT pg_catalog.pg_logical_emit_message(true, 'pgrun', 'write probe')\; COMMIT\; ` +
		"SELECT extract(epoch FROM pg_catalog.clock_timestamp())"
	// again repeats it until the connection is lost.
	again = "\n\\watch 0.2"
	// longestTurn is the time after which nobody writes on any more.
	longestTurn = time.Hour
)

// writeOn writes over one connection until ctx ends, as an application does, and
// returns when the server took each write. It returns none if the connection was lost.
func (p *Probe) writeOn(ctx context.Context, h modules.Host, e Endpoint) []float64 {
	command := p.command(e, p.once()+again)
	command.Deadline = longestTurn
	result, _ := h.Exec(ctx, command) // it ends with an error in any case
	p.Rows.take(result)
	if ctx.Err() == nil || result == nil {
		return nil
	}
	return moments(result)
}

// moments reads what writeOnce and writeRow print. The time comes last.
func moments(result *modules.Result) []float64 {
	var list []float64
	for line := range strings.Lines(string(result.Stdout)) {
		if at, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, '|')+1:]),
			64); err == nil { // the others have the record's place
			list = append(list, at)
		}
	}
	return list
}

// kept returns the longest time between two writes over one connection. It counts
// only if the connection was not lost and new ones could be made all the time: then
// nobody had an outage, however long psql took to start. Before the first and after
// the last of these writes, the writes over new connections count.
func (s *stream) kept() (longest time.Duration, ok bool) {
	if len(s.steady) == 0 {
		return 0, false
	}
	first, newest := s.steady[0], 0.0
	list := slices.Clone(s.steady)
	if s.before > 0 { // clients may wait from the first moment of the change
		list = append(list, s.before)
	}
	for _, a := range s.attempts {
		if a.refused(s.attempts) {
			return 0, false
		}
		if a.at > 0 && a.at < first {
			list = append(list, a.at)
		}
		newest = max(newest, a.at)
	}
	list = append(list, max(newest, first))
	slices.Sort(list)
	for i := 1; i < len(list); i++ {
		longest = max(longest, time.Duration((list[i]-list[i-1])*float64(time.Second)))
	}
	return longest, true
}
