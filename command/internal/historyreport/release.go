package historyreport

import (
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/logs/history"
)

// release is an early release of the leader key, as any member has logged it.
type release struct {
	Quote
	Reason string
	at     time.Time // by the old leader's clock
}

func (e evidence) isReleased() bool { return isFound(e.release.Line) }

// isHandedOver reports whether the successor was given the key of another member. A switchover does not do that.
func (e evidence) isHandedOver() bool { return e.isReleased() || e.hadKey && e.old != "" }

func (e *Entry) addRelease(from evidence) {
	if from.isReleased() && e.Kind != KindSwitchover {
		e.EarlyRelease, e.Lines = from.release.Reason, append(e.Lines, from.release.Quote)
		slices.SortStableFunc(e.Lines, func(a, b Quote) int { return a.Time.Compare(b.Time) })
	}
}

// findLatestTime returns until when a sign may show why the term ended. After an early release, the successor is often
// promoted before the old leader's Patroni has noticed anything, and that member's own watch may stop PostgreSQL.
func (e evidence) findLatestTime(kind history.SignKind) time.Time {
	switch {
	case !e.isReleased():
	case kind == history.PostgresStopped:
		return e.release.at
	case kind == history.PostgresDown && isFound(e.find(history.PostgresStopped)):
		return e.find(history.PostgresStopped).Time
	case kind == history.PostgresDown, kind == history.LockLost:
		return e.at.Add(e.ttl)
	}
	return e.at.Add(tolerance)
}

// findRelease returns the first release of the old leader's key between the previous change and the promotion. Both
// times are by the controller's clock.
func (c *cluster) findRelease(e evidence, previous, promoted time.Time) (first release) {
	// Patroni logs the promotion before pre_promote has started.
	const maxDelay = 10 * time.Second
	period := history.Period{Since: later(previous, promoted.Add(-history.MaxFailover)), Until: promoted.Add(maxDelay)}
	if e.term != nil && e.term.Last.Time.Before(e.at) { // it has kept its role after any earlier release
		period.Since = later(period.Since, c.correct(e.old, e.term.Last.Time).Add(-history.LookBack))
	}
	for _, h := range c.hosts {
		for _, r := range h.member.Releases {
			if at := c.correct(h.name, r.Time); r.Leader == e.old && period.Includes(at) {
				first, period.Until = release{Quote{h.name, r.Line}, r.Reason, at.Add(c.findHost(e.old).ahead)}, at
			}
		}
	}
	return first
}
