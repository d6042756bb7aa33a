package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/modules"
)

// Member is what a member's log shows apart from its terms. Its presence says that the log was read.
type Member struct {
	// Oldest is the time of the first line of Patroni that was read.
	Oldest time.Time
	// Seen has the last time at which each other member took part in the cluster.
	Seen map[string]time.Time
	// Crashes are those that did not end a term.
	Crashes []Crash `json:",omitempty"`
	// Releases include those after which this member was not promoted.
	Releases []Release `json:",omitempty"`
}

// Term is a time during which a member held the leader lock.
type Term struct {
	Start     Start
	IsStandby bool // the cluster was a standby cluster
	// First is the line with which it began. Last is the last in which Patroni reported a leader in service.
	First, Last Line
	// Followed is the leader before it, as far as this member knew at FollowedAt.
	Followed   string
	FollowedAt time.Time
	// Before has the signs of the election, and After those around and after Last.
	Before, After []Sign
	// IsOver is set if the member has not reported itself as the leader since. Then IsExamined is set if After also has
	// the signs of PostgreSQL and the kernel.
	IsOver, IsExamined bool

	closed time.Time // when the member went on in another role or term
}

// Start says how a term began.
type Start string

// The starts. A term without one began before the lines that were read.
const (
	Promoted     Start = "promoted"
	Acquired     Start = "acquired" // the server was already a primary
	Bootstrapped Start = "bootstrapped"
)

const (
	// minSilence is less than any ttl. The controller knows the real one.
	minSilence = 12 * time.Second
	// maxLoop is more than the longest HA loop of any preset.
	maxLoop = 55 * time.Second
	// LookBack is how long before its last healthy line a leader's trouble may have begun.
	LookBack = 15 * time.Second
	// MaxFailover is how long after that line signs are collected.
	MaxFailover = 10 * time.Minute
	maxPerKind  = 3
	maxTerms    = 500
	// readTimeout ends the reading before the worker gives up on the action, which would lose all results.
	readTimeout = 50 * time.Second
)

var (
	startLine = regexp.MustCompile(`^INFO: (?:PAUSE: )?(?:(promoted self to (?:a standby )?leader)|` +
		`(acquired session lock as a leader)|initialized a new cluster)`)
	memberList = regexp.MustCompile(`^INFO: (?:Setting leader to \S+ quorum to .*\(|` +
		`(?:Assigning synchronous standby status|Synchronous standby status assigned) to \[)(.*)[)\]]`)
)

// termReader turns Patroni's lines into terms.
type termReader struct {
	Member
	terms      []Term
	isOpen     bool          // the last term may go on
	lastLoop   hostlog.Entry // the last line of the HA loop
	followed   string
	followedAt time.Time
	election   []Sign
	watchdog   []Sign // its last activation
	lapses     lapses
}

// ReadTerms reads a member's terms. With an error it still returns what it has found.
func ReadTerms(ctx context.Context, r modules.Reader, p Period, boots []Boot) (Member, []Term, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	member, terms, err := CollectTerms(OpenLog(ctx, r), p, boots, time.Now())
	Crashes(member.Crashes).AttributeKills(ctx, r)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("its logs could not be read within %s: ask about less time, with --since and --until", readTimeout)
	}
	return member, terms, err
}

// Log passes the entries that a query selects to visit, including routine ones.
type Log func(q hostlog.Query, visit func(hostlog.Entry)) error

// OpenLog returns the logs of a host.
func OpenLog(ctx context.Context, r modules.Reader) Log {
	return func(q hostlog.Query, visit func(hostlog.Entry)) (first error) {
		q.Routine = true
		for e, err := range hostlog.Read(ctx, r, q) {
			if first = cmp.Or(first, err); err == nil {
				visit(e)
			}
		}
		return first
	}
}

// CollectTerms reads all of Patroni's lines, and the much larger other logs only around each start and end of a term.
func CollectTerms(read Log, p Period, boots []Boot, now time.Time) (Member, []Term, error) {
	asked := p
	p = p.widen(margin)
	r := termReader{Member: Member{Seen: map[string]time.Time{}}}
	err := read(hostlog.Query{Services: []hostlog.Service{hostlog.Patroni}, Since: p.Since, Until: p.Until}, r.add)
	if err != nil { // the rest of the log is not known, so the last term does not end here
		return r.Member, r.terms, err
	}
	if !p.Until.IsZero() && p.Until.Before(now) {
		now = p.Until
	}
	if r.isOpen {
		r.noteSilence(now, time.Time{})
		term := r.current()
		term.IsOver = now.Sub(term.Last.Time) > maxLoop || len(term.After) > 0
	}
	terms := r.terms[max(0, len(r.terms)-maxTerms):]
	for i := len(terms) - 1; i >= 0; i-- { // the newest first, since time may run out
		t := &terms[i]
		if asked.Includes(t.First.Time) {
			err = cmp.Or(err, t.examineStart(read))
		}
		if t.IsOver && cmp.Or(t.closed, now).After(asked.Since) && (asked.Until.IsZero() || t.Last.Time.Before(asked.Until)) {
			err = cmp.Or(err, t.examineEnd(read, boots))
		}
	}
	crashes, unread := r.lapses.findCrashes(read, asked)
	r.Crashes = omitEndsOfTerms(crashes, terms)
	return r.Member, terms, cmp.Or(err, unread)
}

func (r *termReader) current() *Term { return &r.terms[len(r.terms)-1] }

func (r *termReader) add(e hostlog.Entry) {
	r.lapses.add(e)
	if r.Oldest.IsZero() {
		r.Oldest = e.Time
	}
	message, isLoop := strings.CutPrefix(e.Text, "INFO: ") // other threads log only warnings and errors
	if isLoop {
		r.noteSilence(e.Time, e.Time)
		r.lastLoop = e
	}
	message = strings.TrimPrefix(message, "PAUSE: ")
	// Nearly all lines are of the first three cases, which need no pattern.
	switch {
	case isLoop && strings.HasPrefix(message, "Lock owner: "):
	case isLoop && isLeaderLine(message):
		r.continueTerm(e)
	case isLoop && strings.HasPrefix(message, "no action. I am ("):
		r.follow(e)
	default:
		r.addRareLine(e)
	}
}

func isLeaderLine(message string) bool {
	return strings.HasPrefix(message, "no action. I am (") && strings.Contains(message, " leader with the lock") ||
		strings.HasPrefix(message, "continue to run as a leader because failsafe")
}

func (r *termReader) continueTerm(e hostlog.Entry) {
	if !r.isOpen {
		r.startTerm(e, "")
	}
	term := r.current()
	if term.Start == Bootstrapped && term.First == term.Last { // that line is the same in a standby cluster
		term.IsStandby = strings.Contains(e.Text, "standby leader")
	}
	term.Last, term.After = newLine(e), nil
	r.followed, r.election = "", nil
}

func (r *termReader) follow(e hostlog.Entry) {
	_, leader, follows := strings.Cut(e.Text, " leader (")
	if !follows {
		return
	}
	r.closeTerm(e.Time)
	r.followed, _, _ = strings.Cut(leader, ")")
	r.followedAt, r.election, r.Seen[r.followed] = e.Time, nil, e.Time
}

func (r *termReader) startTerm(e hostlog.Entry, start Start) {
	r.closeTerm(e.Time)
	line := newLine(e)
	r.terms = append(r.terms, Term{
		Start: start, IsStandby: strings.Contains(e.Text, "standby leader"), First: line, Last: line,
		Followed: r.followed, FollowedAt: r.followedAt, Before: r.election,
	})
	r.isOpen, r.followed, r.election = true, "", nil
}

func (r *termReader) closeTerm(at time.Time) {
	if r.isOpen {
		term := r.current()
		term.IsOver, term.closed, r.isOpen = true, at, false
	}
}

func (r *termReader) addRareLine(e hostlog.Entry) {
	if found := startLine.FindStringSubmatch(e.Text); found != nil {
		r.addStart(e, found[1] != "", found[2] != "")
		return
	}
	if found := memberList.FindStringSubmatch(e.Text); found != nil {
		for name := range strings.FieldsFuncSeq(found[1], func(c rune) bool { return strings.ContainsRune(", '", c) }) {
			r.Seen[name] = e.Time
		}
		return
	}
	if release, isRelease := parseRelease(e); isRelease {
		r.Releases = append(r.Releases[max(0, len(r.Releases)-maxTerms):], release)
		return
	}
	if cancelLine.MatchString(e.Text) {
		r.cancelPromotion()
		return
	}
	if sign, isSign := classify(e); isSign {
		r.addSign(sign)
	}
}

func (r *termReader) addStart(e hostlog.Entry, isPromoted, isAcquired bool) {
	if r.isOpen { // Patroni repeats the line until a slow promotion has ended
		// The old leader's host may have had an etcd member too.
		isTrouble := func(s Sign) bool { return s.Kind != EtcdFailed }
		if term := r.current(); term.Start != "" && term.First == term.Last && !slices.ContainsFunc(term.After, isTrouble) {
			return
		}
	}
	switch {
	case isPromoted:
		r.startTerm(e, Promoted)
	case isAcquired:
		r.startTerm(e, Acquired)
	default:
		r.startTerm(e, Bootstrapped)
	}
}

// cancelPromotion takes back a term that Patroni has announced before pre_promote failed or the key was lost.
// While pre_promote runs, Patroni already logs that it is the leader.
func (r *termReader) cancelPromotion() {
	if !r.isOpen || r.current().Start != Promoted {
		return
	}
	r.followed, r.followedAt = r.current().Followed, r.current().FollowedAt
	r.terms, r.isOpen = r.terms[:len(r.terms)-1], false
}

func (r *termReader) addSign(sign Sign) {
	switch sign.Kind {
	case WatchdogArmed:
		r.watchdog = []Sign{sign}
	case PeerAnswered, PeerRefused, PeerSilent, Requested:
		if sign.Kind == PeerAnswered {
			r.Seen[sign.Peer] = sign.Time
		}
		isOlder := func(s Sign) bool { return s.Peer == sign.Peer }
		r.election = append(slices.DeleteFunc(r.election, isOlder), sign)
	default:
		if r.isOpen {
			r.current().add(sign)
		}
	}
}

// noteSilence records a gap in the HA loop of a leader, if there is one before now.
func (r *termReader) noteSilence(now, end time.Time) {
	if r.isOpen && now.Sub(r.lastLoop.Time) >= minSilence {
		r.current().add(Sign{Kind: Silence, Line: newLine(r.lastLoop), End: end})
		for _, armed := range r.watchdog {
			r.current().add(armed)
		}
	}
}

// add keeps the first signs of each kind, before the last healthy line and after it.
func (t *Term) add(sign Sign) {
	count := lists.Count(t.After, func(s Sign) bool {
		return s.Kind == sign.Kind && s.Time.Before(t.Last.Time) == sign.Time.Before(t.Last.Time)
	})
	if count < maxPerKind {
		t.After = append(t.After, sign)
	}
}

func hasSign(signs []Sign, kind SignKind) bool {
	return slices.ContainsFunc(signs, func(s Sign) bool { return s.Kind == kind })
}

// examineStart finds whether the old primary had shut down in order. Its own logs may be out of reach.
func (t *Term) examineStart(read Log) error {
	if t.Start != Promoted || !hasSign(t.Before, PeerSilent) && !hasSign(t.Before, PeerRefused) {
		return nil
	}
	var found []Sign
	query := hostlog.Query{
		Services: []hostlog.Service{hostlog.Postgres}, Since: t.First.Time.Add(-time.Minute), Until: t.First.Time,
	}
	err := read(query, func(e hostlog.Entry) {
		switch sign, _ := classify(e); sign.Kind {
		case PrimaryShutDown:
			found = []Sign{sign}
		case streaming:
			found = nil
		}
	})
	t.Before = append(t.Before, found...)
	return err
}

// examineEnd adds the signs of the other services.
func (t *Term) examineEnd(read Log, boots []Boot) error {
	query := hostlog.Query{
		Services: []hostlog.Service{hostlog.Postgres, hostlog.Kernel, hostlog.Etcd, hostlog.PgBouncer, hostlog.HAProxy},
		Since:    t.Last.Time.Add(-LookBack), Until: t.Last.Time.Add(MaxFailover),
	}
	if hasSign(t.After, Switchover) && !hasSign(t.After, Silence) { // only the time of the shutdown is missing
		query.Services = []hostlog.Service{hostlog.Postgres}
	}
	if !t.closed.IsZero() && t.closed.Before(query.Until) {
		query.Until = t.closed
	}
	gaps := t.listGaps(boots)
	alive := make([]Line, len(gaps))
	err := read(query, func(e hostlog.Entry) {
		if sign, isSign := classify(e); isSign {
			t.addAtEnd(sign)
		}
		for i, gap := range gaps {
			if gap.Includes(e.Time) && e.Service != hostlog.Kernel && !e.Untimed { // the kernel logs before a boot's mark
				alive[i] = newLine(e)
			}
		}
	})
	for _, line := range alive {
		if !line.Time.IsZero() {
			t.add(Sign{Kind: Alive, Line: line})
		}
	}
	slices.SortStableFunc(t.After, func(a, b Sign) int { return a.Time.Compare(b.Time) })
	t.IsExamined = err == nil
	return err
}

// addAtEnd adds a sign of another service if it may show how the term ended.
func (t *Term) addAtEnd(sign Sign) {
	switch sign.Kind {
	case streaming, PrimaryShutDown:
	case lastCheckpoint:
		if sign.Kind = PostgresStopped; !hasSign(t.After, PostgresStopped) {
			t.add(sign)
		}
	default:
		t.add(sign)
	}
}

// listGaps returns the times in which Patroni was silent, each up to the next boot.
func (t *Term) listGaps(boots []Boot) (gaps []Period) {
	const thaw = 3 * time.Second // after a freeze of the whole host, other services may log before Patroni
	for _, s := range t.After {
		if s.Kind != Silence {
			continue
		}
		gap := Period{Since: s.Time}
		if !s.End.IsZero() {
			gap.Until = s.End.Add(-thaw)
		}
		if i := slices.IndexFunc(boots, func(b Boot) bool { return gap.Includes(b.Time) }); i >= 0 {
			gap.Until = boots[i].Time
		}
		gaps = append(gaps, gap)
	}
	return gaps
}
