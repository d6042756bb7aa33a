package historyreport

import (
	"time"

	"github.com/pgrun/pgrun/internal/logs/history"
)

// release is an early release of the leader key, as any member has logged it.
type release struct {
	Quote
	Reason string
}

func (e evidence) isReleased() bool { return isFound(e.release.Line) }

// isHandedOver reports whether the successor was given the key of another member. A switchover does not do that.
func (e evidence) isHandedOver() bool { return e.isReleased() || e.hadKey && e.old != "" }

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
				first, period.Until = release{Quote{h.name, r.Line}, r.Reason}, at
			}
		}
	}
	return first
}
