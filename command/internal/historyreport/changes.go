package historyreport

import (
	"cmp"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/logs/history"
)

// change is a promotion, from the new leader's log, from Patroni's history, or from both.
type change struct {
	leader   string
	at       time.Time
	term     *history.Term
	timeline history.Timeline
}

// listChanges returns the changes, oldest first.
func (c *cluster) listChanges() (changes []change) {
	for _, h := range c.hosts {
		for i, term := range h.terms {
			if term.Start != "" {
				changes = append(changes, change{leader: h.name, at: term.First.Time, term: &h.terms[i]})
			}
		}
	}
	slices.SortStableFunc(changes, func(a, b change) int { return a.at.Compare(b.at) })
	logged := len(changes)
	for _, t := range c.findPatroni().Timelines {
		if t.Time.IsZero() {
			continue
		}
		if i := findPromotion(changes[:logged], t); i >= 0 {
			// The timeline begins when the promotion is complete.
			changes[i].timeline, changes[i].at = t, later(changes[i].at, t.Time)
		} else {
			changes = append(changes, change{leader: t.Leader, at: t.Time, timeline: t})
		}
	}
	slices.SortStableFunc(changes, func(a, b change) int {
		return c.correct(a.leader, a.at).Compare(c.correct(b.leader, b.at))
	})
	return changes
}

// findPromotion returns the index of the logged change that has begun a timeline, or -1.
func findPromotion(changes []change, t history.Timeline) int {
	for i, ch := range slices.Backward(changes) {
		if delay := t.Time.Sub(ch.term.First.Time); ch.leader == t.Leader && ch.term.Start == history.Promoted &&
			ch.timeline.Number == 0 && delay > -tolerance && delay < history.MaxFailover {
			return i
		}
	}
	return -1
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// findPatroni returns the report of the member that knows most.
func (c *cluster) findPatroni() (best history.Patroni) {
	for _, h := range c.hosts {
		if h.patroni.HasTimelines && (!best.HasTimelines || len(h.patroni.Timelines) > len(best.Timelines)) {
			best.HasTimelines, best.Timelines = true, h.patroni.Timelines
		}
		best.Silence = max(best.Silence, h.patroni.Silence)
		if best.TTL = max(best.TTL, h.patroni.TTL); len(h.patroni.Restores) > 0 {
			best.Restores = h.patroni.Restores
		}
	}
	const defaultTTL = 30 * time.Second
	best.TTL = cmp.Or(best.TTL, defaultTTL)
	return best
}

// findOldLeader returns the last member that any log shows as the leader before a time, and its term if that is known.
// since is the time of the change before. Times are by the controller's clock.
func (c *cluster) findOldLeader(previous, next change) (name string, term *history.Term) {
	since, at := c.correct(previous.leader, previous.at), c.correct(next.leader, next.at)
	name, known := previous.leader, since
	if t := next.term; t != nil && t.Followed != "" && c.correct(next.leader, t.FollowedAt).After(known) {
		name, known = t.Followed, c.correct(next.leader, t.FollowedAt)
	}
	for _, h := range c.hosts {
		if t := h.findTermBefore(at, next.term); t != nil && c.correct(h.name, t.Last.Time).After(known) {
			name, known = h.name, c.correct(h.name, t.Last.Time)
		}
	}
	if term = c.findHost(name).findTermBefore(at, next.term); term == nil {
		return name, nil
	}
	// An earlier term, or one whose end journald has lost, says nothing about this change.
	last := c.correct(name, term.Last.Time)
	if term != previous.term && last.Before(since) || known.Sub(last) > history.MaxFailover || !term.IsOver {
		return name, nil
	}
	return name, term
}

// findTermBefore returns the host's last term that began before a time by the controller's clock.
func (h *host) findTermBefore(at time.Time, except *history.Term) *history.Term {
	for i := range slices.Backward(h.terms) {
		if t := &h.terms[i]; t != except && t.First.Time.Add(-h.ahead).Before(at) {
			return t
		}
	}
	return nil
}

// collectEvidence returns what is known about the loss of the leader before a change.
func (c *cluster) collectEvidence(previous, next change, isLast bool) evidence {
	name, term := c.findOldLeader(previous, next)
	old, at := c.findHost(name), c.correct(next.leader, next.at)
	e := evidence{
		old: name, successor: next.leader, at: at.Add(old.ahead), ttl: c.findPatroni().TTL, term: term, boots: old.boots,
		silence: c.findPatroni().Silence,
	}
	if next.term != nil {
		e.election, e.hadKey = next.term.Before, next.term.HadKey()
	}
	e.release = c.findRelease(e, c.correct(previous.leader, previous.at), at)
	switch {
	case name == "":
		e.unread = "no log that was read reaches back to that time"
	case old.isUnreachable:
		e.unread = name + " is unreachable, and its logs would show it"
	case !old.isQueried:
		e.unread = "the logs of " + name + " were not read"
	default:
		e.unread = "journald on " + name + " has no lines of that time"
	}
	// Without synchronous replication, the leader logs nothing when a member returns. So the claim expires.
	const maxAge = 24 * time.Hour
	e.isGone = isLast && old.isUnreachable && c.now.Sub(at) < maxAge && !slices.ContainsFunc(c.hosts, func(h *host) bool {
		return c.correct(h.name, h.member.Seen[name]).After(at.Add(e.ttl))
	})
	return e
}

// listLeaderEntries returns an entry for each change of leader, and for a leader that has no successor yet.
func (c *cluster) listLeaderEntries(runs []Entry) (entries []Entry) {
	changes := c.listChanges()
	var previous change
	for i, next := range changes {
		e := c.collectEvidence(previous, next, i == len(changes)-1)
		entry := Entry{Time: next.at, Host: next.leader, From: e.old, Timeline: next.timeline.Number}
		if entry.Kind = c.findPlannedKind(e, next, runs); entry.Kind == "" {
			c.addVerdict(&entry, e, runs)
		}
		if entry.Kind != KindRestart || next.term == nil || next.term.Start != history.Acquired || entry.Cause != NotKnown {
			entries = append(entries, entry)
		}
		previous = next
	}
	return append(entries, c.listOpenOutage(previous, runs)...)
}

// findPlannedKind returns the kind of a change that follows no loss of a leader, or "".
func (c *cluster) findPlannedKind(e evidence, next change, runs []Entry) Kind {
	run := c.findRun(runs, next.leader, next.at)
	isRestoring := func(r history.Restore) bool {
		return history.Period{Since: r.Began, Until: r.At}.Includes(next.at) || run != nil && run.covers(r.At)
	}
	switch {
	case next.timeline.HasTarget || slices.ContainsFunc(c.findPatroni().Restores, isRestoring):
		return KindRestore
	case next.term == nil:
		return ""
	case next.term.Start == history.Bootstrapped:
		return KindBootstrap
	case e.term == nil || e.term.IsStandby == next.term.IsStandby:
		return ""
	case e.term.IsStandby:
		return KindPromotion
	}
	return KindDemotion
}

func (c *cluster) addVerdict(entry *Entry, e evidence, runs []Entry) {
	v := judge(e)
	switch entry.Cause, entry.Why, entry.Lines = v.cause, v.why, v.lines; {
	case v.isPlanned:
		entry.Kind = KindSwitchover
	case e.old == e.successor:
		entry.Kind = KindRestart
	case e.term == nil && !e.isHandedOver() && len(e.findInElection(history.PeerSilent, history.PeerRefused)) == 0:
		entry.Kind = KindChange
	default:
		entry.Kind = KindFailover
	}
	entry.addRelease(e)
	if entry.During = describeRun(c.findRunOfLoss(runs, e, v, entry.Time)); v.lost.IsZero() {
		return
	}
	entry.lost = v.lost
	// How a clock differs now says too little about how it differed then.
	hasOneClock := v.isSuccessorsTime || (c.findHost(e.old).ahead-c.findHost(e.successor).ahead).Abs() <= tolerance
	if gap := entry.Time.Sub(v.lost); hasOneClock && gap >= 0 {
		entry.WithoutLeader = &Gap{MS: gap.Milliseconds(), Precision: cmp.Or(v.precision, Exact)}
	}
}

// findRunOfLoss returns the run that was under way when a leader was lost, or nil.
func (c *cluster) findRunOfLoss(runs []Entry, e evidence, v verdict, promoted time.Time) *Entry {
	switch {
	case v.cause == EarlyRelease: // its last healthy line may be older than failover.yml
		return c.findRun(runs, e.release.Host, e.release.Time)
	case v.lost.IsZero():
		return c.findRun(runs, e.successor, promoted)
	case v.isPlanned:
		return cmp.Or(c.findRun(runs, e.old, v.lost), c.findRun(runs, e.successor, promoted))
	}
	return c.findRun(runs, e.old, v.lost)
}

// listOpenOutage returns an entry if all members' logs show that the last leader has no successor.
func (c *cluster) listOpenOutage(last change, runs []Entry) []Entry {
	if !c.isComplete() || !c.period.Until.IsZero() {
		return nil
	}
	e := c.collectEvidence(last, change{at: c.now}, true)
	if e.term == nil {
		return nil
	}
	entry := Entry{Time: c.now, From: e.old}
	// A term also counts as over while its leader restarts, or waits for etcd.
	if c.addVerdict(&entry, e, runs); c.now.Sub(c.correct(e.old, e.term.Last.Time)) < 2*e.ttl {
		return nil
	}
	entry.Kind, entry.Time, entry.WithoutLeader = KindNoLeader, entry.lost, nil
	return []Entry{entry}
}
