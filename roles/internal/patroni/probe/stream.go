package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
)

// Connections is the probe role's connection limit: maxWrites, plus one persistent connection for each of eight
// endpoints.
const Connections = 16

const (
	// overlap is how long a write may hang before another one starts in parallel.
	overlap = 150 * time.Millisecond
	// maxWrites limits the writes in flight across all endpoints, though each endpoint always gets one. More would slow
	// down the leader and this host.
	maxWrites = 8
	// maxPooled limits the writes waiting at a pooler. They all fail together when the server does.
	maxPooled = 2
	// maxDirect limits the writes in flight without a balancer. Each logs in to replicas too, and more logins would
	// starve a slow candidate, or the shutdown of a slow leader.
	maxDirect = 1
	// resumeDeadline is how long clients may be unable to write after a change:
	// twice what the balancers' checks take with the slowest preset.
	resumeDeadline = 2 * time.Minute
	// usualPause outlasts most switchovers. The former leader takes longer to stream again, so the run loses no time.
	usualPause = 3 * time.Second
	// linkTimeout is how long a balancer may take to accept a connection. It allows for a lost SYN.
	linkTimeout = 2 * time.Second
)

// stream sends the writes through one endpoint.
type stream struct {
	Endpoint
	maxInFlight int // writes in flight
	mu          sync.Mutex
	began       time.Time
	attempts    []*attempt // in order of start time
	before      float64    // commit time of the write before the change; 0 if unknown
	steady      []float64  // commit times of the writes over the persistent connection
	ended       chan struct{}
	isCutOff    atomic.Bool // this host has lost its link to the endpoint

	disconnected chan struct{} // closed when the persistent connection has ended
}

// newStream returns a stream of test writes to e. The second argument is the number of streams that share the limit on
// concurrent writes, maxWrites.
func newStream(e Endpoint, several int) *stream {
	limit := max(1, maxWrites/several)
	if e.Pooled {
		limit = min(limit, maxPooled)
	}
	if e.Name == membersEndpoint {
		limit = min(limit, maxDirect)
	}
	return &stream{Endpoint: e, maxInFlight: limit, began: time.Now(), ended: make(chan struct{}, 1),
		disconnected: make(chan struct{})}
}

// sitOutPause leaves the measurement to the persistent connection, unless that is lost.
//
// Bounded: by usualPause.
func (s *stream) sitOutPause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-s.disconnected:
	case <-time.After(usualPause):
	}
}

// writeLoop writes until ctx is done. Writes are sequential, unless one hangs: then others start in parallel.
//
// Bounded: it ends with the step that it watches.
func (s *stream) writeLoop(ctx context.Context, write func() (at float64, err error)) {
	var group sync.WaitGroup
	defer group.Wait()
	for ctx.Err() == nil {
		if a := s.startAttempt(time.Now()); a != nil {
			group.Go(func() {
				at, err := write()
				if ctx.Err() == nil {
					s.finishAttempt(a, time.Now(), at, err)
				}
			})
		}
		wait := time.NewTimer(overlap)
		select {
		case <-ctx.Done():
		case <-wait.C:
		case <-s.ended:
			_ = modules.Pause(ctx, writeInterval) // the loop condition handles a cancelled ctx
		}
		wait.Stop()
	}
}

// watchLink tests the link to the endpoint whenever no write has been acknowledged for a second.
//
// Bounded: it ends with the step that it watches.
func (s *stream) watchLink(ctx context.Context, isCutOff func() bool) {
	for modules.Pause(ctx, time.Second) == nil {
		s.mu.Lock()
		isWriting := slices.ContainsFunc(s.attempts, func(a *attempt) bool {
			return a.wasAcknowledged() && time.Since(a.ended) < time.Second
		})
		s.mu.Unlock()
		if !isWriting && isCutOff() {
			s.isCutOff.Store(true)
			return
		}
	}
}

// startAttempt registers a new write. It returns nil if the limit of writes in flight is reached.
func (s *stream) startAttempt(now time.Time) *attempt {
	s.mu.Lock()
	defer s.mu.Unlock()
	inFlight := lists.Count(s.attempts, func(a *attempt) bool { return a.ended.IsZero() })
	if inFlight >= s.maxInFlight {
		return nil
	}
	a := &attempt{began: now}
	s.attempts = append(s.attempts, a)
	return a
}

func (s *stream) finishAttempt(a *attempt, now time.Time, at float64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a.ended, a.at, a.err = now, at, err
	select {
	case s.ended <- struct{}{}:
	default:
	}
}

// maxOutage returns the longest outage so far.
func (s *stream) maxOutage() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if longest, ok := s.persistentGap(); ok {
		return longest
	}
	return longestOutage(s.began, s.attempts)
}

// lastAcknowledged returns when a new connection could last write.
func (s *stream) lastAcknowledged() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := s.began
	for _, a := range s.attempts {
		if a.wasAcknowledged() && a.ended.After(last) {
			last = a.ended
		}
	}
	return last
}

// hasResumed reports whether every client can write again. That requires an acknowledged write that started after the
// given time and after the last failure. In addition, no earlier write may still be hanging. hasResumed also returns
// the last failure.
func (s *stream) hasResumed(after time.Time) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	for _, a := range s.attempts {
		if a.ended.After(after) && a.wasRefused(s.attempts) {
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
//
// Bounded: the step has waited for the server, and a new leader has replayed its WAL before the handover.
func waitForWrites(ctx context.Context, streams []*stream) error {
	now := time.Now()
	late, cancel := context.WithTimeout(ctx, resumeDeadline)
	defer cancel()
	for _, s := range streams {
		for {
			resumed, err := s.hasResumed(now)
			if resumed || s.isCutOff.Load() {
				break
			}
			if modules.Pause(late, writeInterval) != nil {
				err = cmp.Or(err, errors.New("the write hangs"))
				return modules.Hint(fmt.Errorf("after %s, still no client could write through %s: %w",
					time.Since(now).Round(time.Second),
					s.Name, err),
					"see the statistics page of HAProxy on %s, and run `pgrun status`", s.Name)
			}
		}
	}
	return nil
}

const (
	// writeOnce commits a dummy record: a few bytes of WAL, which a synchronous replica must confirm like any other. It
	// prints the commit time by the server's clock.
	writeOnce = `BEGIN\; SELECT pg_catalog.pg_logical_emit_message(true, 'pgrun', 'write probe')\; COMMIT\; ` +
		"SELECT extract(epoch FROM pg_catalog.clock_timestamp())"
	// repeatSuffix makes psql repeat the write until the connection is lost.
	repeatSuffix = "\n\\watch 0.2"
	// maxWatchTime limits how long the persistent connection keeps writing.
	maxWatchTime = time.Hour
)

// writePersistent writes over one connection until ctx is done, as an application does, and returns the commit times.
// It returns nil if the connection was lost.
func (p *Probe) writePersistent(ctx context.Context, h modules.Host, e Endpoint) []float64 {
	command := p.psqlCommand(e, p.writeSQL()+repeatSuffix)
	command.Deadline = maxWatchTime
	result, _ := h.Exec(ctx, command) // it always fails eventually
	p.Rows.recordIDs(result)
	if ctx.Err() == nil || result == nil {
		return nil
	}
	return parseCommitTimes(result)
}

// parseCommitTimes parses the output of writeOnce and writeRow. The time is the last column.
func parseCommitTimes(result *modules.Result) []float64 {
	var list []float64
	for line := range strings.Lines(string(result.Stdout)) {
		if at, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, '|')+1:]),
			64); err == nil { // the other lines hold the record's LSN
			list = append(list, at)
		}
	}
	return list
}

// persistentGap returns the longest gap between two test writes over the persistent connection. ok is false if that
// connection was lost or a new connection was refused.
func (s *stream) persistentGap() (longest time.Duration, ok bool) {
	if len(s.steady) == 0 {
		return 0, false
	}
	// Writes over new connections cover the time before and after the persistent connection was in use.
	first, newest := s.steady[0], 0.0
	list := slices.Clone(s.steady)
	if s.before > 0 { // clients may be blocked from the very start of the change
		list = append(list, s.before)
	}
	for _, a := range s.attempts {
		if a.wasRefused(s.attempts) {
			return 0, false
		}
		if a.at > 0 && a.at < first {
			list = append(list, a.at)
		}
		newest = max(newest, a.at)
	}
	// No connection was lost or refused, so no client saw an outage, however long psql took to start.
	list = append(list, max(newest, first))
	slices.Sort(list)
	for i := 1; i < len(list); i++ {
		longest = max(longest, time.Duration((list[i]-list[i-1])*float64(time.Second)))
	}
	return longest, true
}
