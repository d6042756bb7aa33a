package logfaults

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
)

// series is the errors of one role that have the same verdict and SQLSTATE.
type series struct {
	pgcodes.ErrorVerdict
	times  []time.Time     // oldest first
	last   hostlog.Message // the one that is quoted
	lastAt time.Time
	pids   map[int]int    // errors by process
	states map[string]int // errors by SQLSTATE
	// relation is the type and name of what is damaged, if they are known.
	relation string
	// isSampled is set if only pieces of the log were read.
	isSampled bool
	// isCured is set if something other than time shows that the errors have stopped, and isUncured for the opposite.
	isCured, isUncured bool
	// hasCause is set if the next attempt would fail too, however long the errors have paused.
	hasCause bool
}

type seriesKey struct {
	verdict pgcodes.ErrorVerdict
	role    string
	state   string
}

// tally has the errors of one log.
type tally map[seriesKey]*series

func (t tally) add(v pgcodes.ErrorVerdict, at time.Time, m hostlog.Message) {
	key := seriesKey{v, m.User, m.State}
	switch {
	case v.Fault == fault.DataCorrupted, pgcodes.IsFailedStart(m):
		key.role = ""
	case v.Fault == fault.LoginsRefused: // one login may get two SQLSTATEs: see below
		key.state = ""
	}
	s := t[key]
	if s == nil {
		s = &series{ErrorVerdict: v, pids: map[int]int{}, states: map[string]int{}}
		t[key] = s
	}
	// After a refusal a driver tries again without TLS, for which pg_hba.conf may have no line.
	if !lacksRule(m) || at.Sub(s.lastAt) > time.Second {
		s.last, s.lastAt = m, at
	}
	s.times = append(s.times, at)
	s.pids[m.PID]++
	s.states[m.State]++
}

// lacksRule reports whether the server's or the pooler's pg_hba.conf has refused a login.
func lacksRule(m hostlog.Message) bool {
	return slices.ContainsFunc([]string{"pg_hba.conf", "login rejected", "no authentication method", "SSL required"},
		func(part string) bool { return strings.Contains(m.Text, part) })
}

// listReached returns the series that have reached their thresholds, the largest first.
func (t tally) listReached() (list []*series) {
	for _, s := range t {
		if s.hasReachedThreshold() {
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b *series) int {
		return cmp.Or(len(b.times)-len(a.times), cmp.Compare(a.last.User, b.last.User), cmp.Compare(a.Fault, b.Fault),
			cmp.Compare(a.last.State, b.last.State))
	})
	return list
}

// hasSuspect reports whether recent errors may be below their threshold only because the log was sampled.
func (t tally) hasSuspect() bool {
	for _, s := range t {
		if s.isSampled && time.Since(s.end()) < minSilence && !s.hasReachedThreshold() {
			return true
		}
	}
	return false
}

func (s *series) end() time.Time { return s.times[len(s.times)-1] }

// listRecent returns the times that count for the threshold.
func (s *series) listRecent() []time.Time {
	first, _ := slices.BinarySearchFunc(s.times, s.end().Add(-s.Within), time.Time.Compare)
	return s.times[first:]
}

// listSeconds returns the seconds in which there were errors.
func (s *series) listSeconds() (seconds []int64) {
	for _, at := range s.listRecent() {
		seconds = append(seconds, at.Unix())
	}
	return slices.Compact(seconds)
}

// floodCount is so many errors that they may have crowded the earlier ones out of what was read.
const floodCount = 400

func (s *series) hasReachedThreshold() bool {
	recent := s.listRecent()
	if s.isSampled && (len(recent) >= floodCount || s.end().Sub(recent[0]) >= s.Lasts) {
		return len(recent) >= s.Count
	}
	return len(recent) >= s.Count && len(s.listSeconds()) >= int(s.Lasts.Seconds())
}

// isConstant reports whether the errors came about every second, so that a short silence shows their end.
func (s *series) isConstant() bool {
	const count = 8
	seconds := s.listSeconds()
	n := len(seconds)
	return n >= count && seconds[n-1]-seconds[n-count] <= count+2 || s.isSampled && len(s.listRecent()) >= floodCount
}

// The silences after which errors have stopped.
const (
	constantSilence = 3 * time.Second
	minSilence      = 20 * time.Second
	maxSilence      = 2 * time.Minute
)

// allowedSilence grows with the usual interval of the errors.
func (s *series) allowedSilence() time.Duration {
	const minIntervals, factor = 2, 3
	switch {
	case s.Fault == fault.DataCorrupted, s.hasCause:
		return pgcodes.DamageWindow
	case s.isUncured:
		return time.Minute
	case s.isConstant():
		return constantSilence
	}
	var intervals []time.Duration
	seconds := s.listSeconds()
	for i := 1; i < len(seconds); i++ {
		intervals = append(intervals, time.Duration(seconds[i]-seconds[i-1])*time.Second)
	}
	if len(intervals) < minIntervals || s.isSampled {
		return minSilence
	}
	slices.Sort(intervals)
	return min(max(factor*intervals[(len(intervals)-1)/2], minSilence), maxSilence)
}

func (s *series) hasStopped(now time.Time) bool {
	if s.hasCause {
		return false
	}
	return s.isCured || s.IsTransient && !s.isConstant() || now.Sub(s.end()) > s.allowedSilence()
}
