package historyreport

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/logs/history"
)

// Cause is why a leader was lost.
type Cause string

// The causes.
const (
	NotKnown        Cause = "not-known"
	HostLost        Cause = "host-lost"
	HostShutDown    Cause = "host-shut-down"
	Watchdog        Cause = "watchdog"
	OutOfMemory     Cause = "out-of-memory"
	DiskFull        Cause = "disk-full"
	PostgresCrashed Cause = "postgres-crashed"
	PostgresStopped Cause = "postgres-stopped"
	PostgresDown    Cause = "postgres-down" // crashed or stopped
	PatroniStopped  Cause = "patroni-stopped"
	PatroniDied     Cause = "patroni-died"
	PatroniHung     Cause = "patroni-hung"
	Hung            Cause = "hung" // Patroni or the whole host
	EtcdUnreachable Cause = "etcd-unreachable"
	EarlyRelease    Cause = "early-release" // and the old leader has logged none of the other causes
)

// evidence is all that is known about the loss of one leader.
type evidence struct {
	old, successor string
	at             time.Time // of the promotion, by the old leader's clock
	ttl, silence   time.Duration
	// term is nil if the old leader's log of that time was not read. unread then says why.
	term   *history.Term
	unread string
	boots  []history.Boot
	// election has the successor's signs.
	election []history.Sign
	// hadKey is set if the successor found its name in the leader key, and so held no election.
	hadKey bool
	// release is zero unless the old leader's key was released early.
	release release
	// isGone is set if the old leader is unreachable now, and nothing shows that it has been back.
	isGone bool
}

// verdict is what the evidence shows.
type verdict struct {
	isPlanned bool
	cause     Cause
	why       string
	lines     []Quote
	// lost is when the old leader stopped to serve. It is zero if that is not known.
	lost      time.Time
	precision Precision
	// isSuccessorsTime is set if lost is by the successor's clock.
	isSuccessorsTime bool
}

// tolerance allows for clocks that differ too little to be noticed, and for lines that are logged late.
const tolerance = 2 * time.Second

// judge decides why a leader was lost. It names a cause only with lines that show it.
func judge(e evidence) verdict {
	if e.term == nil {
		return e.judgeFromOutside()
	}
	first := e.findFirstBlow()
	v := verdict{lost: e.findEndOfService(first)}
	switch first.Kind {
	case history.Switchover:
		v.isPlanned = true
		return v
	case history.Silence, "":
		v.lost, v.precision = e.term.Last.Time, AtMost
		if first.Kind != "" {
			e.explainSilence(&v, first)
		}
	case history.LockLost:
		e.explainLostLock(&v, first)
	case history.WatchdogFailed:
		e.conclude(&v, Watchdog, "Patroni on %s could not activate the required watchdog", first.Line)
	default:
		e.explainExit(&v, first)
	}
	switch isUnexplained := v.cause == "" || !e.term.IsExamined && first.Kind == history.Silence; {
	case isUnexplained && e.isReleased():
		v.lines, v.lost, v.precision = nil, e.term.Last.Time, AtMost
		e.conclude(&v, EarlyRelease, "%s lost the leader key; its own logs show no failure before that",
			e.find(history.LockLost))
	case isUnexplained:
		v.lines = nil
		e.conclude(&v, NotKnown, "not known: the logs of %s do not show it", e.term.Last, first.Line,
			e.find(history.LockReleased))
	}
	return v
}

// conclude sets the cause. format has one verb, for the old leader. Lines that are zero are left out.
func (e evidence) conclude(v *verdict, cause Cause, format string, lines ...history.Line) {
	v.cause, v.why = cause, fmt.Sprintf(format, e.old)
	slices.SortStableFunc(lines, func(a, b history.Line) int { return a.Time.Compare(b.Time) })
	for _, line := range slices.Compact(lines) {
		if !line.Time.IsZero() {
			v.lines = append(v.lines, Quote{e.old, line})
		}
	}
}

// find returns the old leader's first line of a kind since its last healthy one, or zero.
func (e evidence) find(kind history.SignKind) history.Line {
	return e.findBetween(kind, e.term.Last.Time, e.at.Add(history.MaxFailover))
}

func (e evidence) findBetween(kind history.SignKind, from, until time.Time) history.Line {
	for _, s := range e.term.After {
		if s.Kind == kind && !s.Time.Before(from) && !s.Time.After(until) {
			return s.Line
		}
	}
	return history.Line{}
}

func isFound(line history.Line) bool { return !line.Time.IsZero() }

// findFirstBlow returns the first sign that can end a term. What follows it is an effect: a Patroni that has hung also
// fails to update its lock, and one that is stopped also stops PostgreSQL.
func (e evidence) findFirstBlow() (first history.Sign) {
	var deadline time.Time
	for _, s := range e.term.After {
		at, counts := e.findTimeOfEffect(s)
		if counts && !s.Time.Before(e.term.Last.Time) && s.Time.Before(e.findLatestTime(s.Kind)) &&
			(first.Kind == "" || at.Before(deadline)) {
			first, deadline = s, at
		}
	}
	end := first.Time
	if first.Kind == "" && e.isReleased() {
		end = e.at.Add(e.ttl)
	}
	if boot, isBooted := e.findBoot(); isBooted && boot.Time.Before(end) {
		return history.Sign{Kind: history.Silence, Line: e.term.Last, End: end} // back within the ttl
	}
	return first
}

func (e evidence) findTimeOfEffect(s history.Sign) (at time.Time, counts bool) {
	switch s.Kind {
	case history.Switchover, history.PatroniStopping, history.PatroniExited, history.LockLost, history.WatchdogFailed,
		history.PostgresCrashed, history.PostgresDown, history.DiskFull:
		return s.Time, s.Kind != history.DiskFull || isFound(e.find(history.PostgresCrashed))
	case history.PostgresStopped: // Patroni's line about its own request may come later
		return s.Time.Add(tolerance), true
	case history.Silence: // a loop that waits for etcd logs at least once in half the ttl
		at = s.Time.Add(e.ttl * 3 / 4)
		hasEnded := isFound(e.findBetween(history.PatroniStopping, s.Time, at)) ||
			isFound(e.findBetween(history.PatroniExited, s.Time, at))
		return at, !hasEnded && (s.End.IsZero() || s.End.After(at))
	}
	return at, false
}

// findEndOfService prefers PostgreSQL's time to Patroni's: a switchover begins with a checkpoint, which may be long.
func (e evidence) findEndOfService(first history.Sign) time.Time {
	if first.Kind == history.Switchover || first.Kind == history.PatroniStopping {
		if stopped := e.findBetween(history.PostgresStopped, e.term.Last.Time, e.at); isFound(stopped) {
			return stopped.Time
		}
	}
	return first.Time
}

// findBoot returns the old leader's first boot after its last healthy line.
func (e evidence) findBoot() (history.Boot, bool) {
	return lists.Find(e.boots, func(b history.Boot) bool { return b.Time.After(e.term.Last.Time) })
}

// explainExit explains why Patroni or PostgreSQL ended.
func (e evidence) explainExit(v *verdict, first history.Sign) {
	const maxShutdownLead = 2 * time.Minute // other services may stop before Patroni
	// The leader has survived what came before its last healthy line. But a disk that was full then still is.
	from, until := e.term.Last.Time.Add(-tolerance), first.Time.Add(tolerance)
	killed := e.findBetween(history.OutOfMemory, from, until)
	full := e.findBetween(history.DiskFull, e.term.Last.Time.Add(-history.LookBack), e.at)
	crashed, released := e.findBetween(history.PostgresCrashed, from, until), e.find(history.LockReleased)
	boot, _ := e.findBoot()
	isStopping := first.Kind == history.PatroniStopping
	// systemd may log a stop that follows a kill, as in a drill, before it notices the kill.
	exited := e.findBetween(history.PatroniExited, first.Time, until)
	isKilled := strings.Contains(exited.Text, "status=9/KILL")
	switch {
	case isStopping && boot.Shutdown.Time.After(first.Time.Add(-maxShutdownLead)) && boot.Shutdown.Time.Before(until):
		e.conclude(v, HostShutDown, "%s was shut down or rebooted", boot.Shutdown, first.Line, boot.Line)
	case isFound(killed):
		e.conclude(v, OutOfMemory, "%s ran out of memory", killed, crashed, first.Line, released)
	case isStopping && !isKilled:
		e.conclude(v, PatroniStopped, "Patroni on %s was stopped", first.Line, e.find(history.PostgresStopped))
	case first.Kind == history.PostgresStopped:
		e.conclude(v, PostgresStopped, "PostgreSQL on %s was shut down, and did not come back", first.Line,
			e.find(history.PostgresDown), released)
	case isFound(full):
		e.conclude(v, DiskFull, "a disk of %s was full", full, crashed, released)
	case first.Kind == history.PatroniExited || isFound(exited):
		e.conclude(v, PatroniDied, "Patroni on %s crashed or was killed", e.find(history.PatroniExited), crashed)
	case isFound(crashed):
		e.conclude(v, PostgresCrashed, "PostgreSQL on %s crashed", crashed, e.find(history.PostgresDown), released)
	case first.Kind == history.PostgresDown:
		v.lost, v.precision = e.term.Last.Time, AtMost
		e.conclude(v, PostgresDown, "PostgreSQL on %s crashed or was stopped; its log does not show which", first.Line,
			released)
	}
}

func (e evidence) explainLostLock(v *verdict, lost history.Sign) {
	failed := e.findBetween(history.EtcdFailed, e.term.Last.Time, lost.Time)
	if isFound(failed) {
		slow := e.findBetween(history.EtcdSlow, e.term.Last.Time.Add(-history.LookBack), e.at)
		e.conclude(v, EtcdUnreachable, "etcd was slow, or unreachable from %s", slow, failed, lost.Line)
		// A leader that is cut off serves nobody, long before it steps down.
		v.lost, v.precision = e.term.Last.Time, AtMost
	}
}

// findReset returns the boot that ends a gap in Patroni's log, if no shutdown precedes it.
func (e evidence) findReset(gap history.Sign) history.Line {
	if boot, _ := e.findBoot(); !isFound(boot.Shutdown) && (gap.End.IsZero() || boot.Time.Before(gap.End)) {
		return boot.Line
	}
	return history.Line{}
}

// findWatchdog returns the lines that show that a watchdog has ended the gap. alive is the host's last line in it.
func (e evidence) findWatchdog(gap history.Sign, alive history.Line) []history.Line {
	armed := e.findBetween(history.WatchdogArmed, time.Time{}, gap.Time)
	fired := e.findBetween(history.WatchdogFired, gap.Time, gap.Time.Add(e.ttl))
	// An armed watchdog ends a host within the ttl after Patroni's last loop.
	if isFound(fired) || isFound(armed) && isFound(alive) && alive.Time.Before(gap.Time.Add(e.ttl)) {
		return []history.Line{armed, alive, fired}
	}
	return nil
}

// explainSilence explains a gap in Patroni's log. That alone proves nothing, since journald may have lost the lines.
func (e evidence) explainSilence(v *verdict, gap history.Sign) {
	alive := e.findBetween(history.Alive, gap.Time.Add(e.ttl/2), cmp.Or(gap.End, gap.Time.Add(history.MaxFailover)))
	reset, watchdog := e.findReset(gap), e.findWatchdog(gap, alive)
	lockLost, seen := e.find(history.LockLost), e.findInElection(history.PeerSilent)
	isMissed := len(seen) > 0 || e.isReleased() // by the other members
	isConfirmed := isFound(lockLost) || isMissed
	switch {
	case isFound(reset) && watchdog != nil:
		e.conclude(v, Watchdog, "the watchdog reset %s, since Patroni had stopped feeding it",
			append(watchdog, gap.Line, reset)...)
	case isFound(alive) && isConfirmed:
		e.conclude(v, PatroniHung, "Patroni on %s hung, while other services ran", gap.Line, alive, lockLost)
	case isFound(reset) && !isFound(alive) && (isMissed || reset.Time.Before(e.at.Add(history.MaxFailover))):
		e.conclude(v, HostLost, "%s went down without a shutdown (power, reset, watchdog or kernel crash)", gap.Line, reset)
	case !isFound(reset) && isConfirmed:
		e.conclude(v, Hung, "Patroni or all of %s hung: nothing was logged there", gap.Line, lockLost)
	default:
		return
	}
	v.lines = append(v.lines, seen...)
	slices.SortStableFunc(v.lines, func(a, b Quote) int { return a.Time.Compare(b.Time) })
}

// findInElection returns the successor's lines of some kinds, leaving out those about third members.
func (e evidence) findInElection(kinds ...history.SignKind) (lines []Quote) {
	for _, s := range e.election {
		if slices.Contains(kinds, s.Kind) && (s.Peer == "" || s.Peer == e.old) {
			lines = append(lines, Quote{e.successor, s.Line})
		}
	}
	slices.SortStableFunc(lines, func(a, b Quote) int { return a.Time.Compare(b.Time) })
	return lines
}

// judgeFromOutside has only the successor's log.
func (e evidence) judgeFromOutside() verdict {
	v := verdict{cause: NotKnown, why: "not known: " + e.unread}
	failed := e.findInElection(history.PeerSilent, history.PeerRefused)
	shutDown := e.findInElection(history.PrimaryShutDown)
	if len(shutDown) > 0 {
		v.lost, v.precision, v.isSuccessorsTime = shutDown[0].Time, About, true
	}
	switch v.lines = append(shutDown, failed...); {
	case e.isReleased() && e.isGone:
		v.cause, v.why = HostLost, e.old+" was lost: it did not serve then, and does not respond now"
		if e.silence > 0 && e.release.Host == e.successor {
			v.lost, v.precision, v.isSuccessorsTime = e.release.Time.Add(-e.silence), About, true
		}
	case e.isReleased():
	case len(failed) == 0 && len(e.findInElection(history.Requested)) > 0:
		v.isPlanned, v.cause, v.why, v.lines = true, "", "", nil
	case e.isGone && len(shutDown) == 0 && len(e.findInElection(history.PeerSilent)) > 0:
		v.cause, v.why = HostLost, e.old+" was lost: it did not respond then, and does not respond now"
		v.lost, v.precision, v.isSuccessorsTime = failed[0].Time.Add(-e.ttl), About, true // its lock had to expire
	}
	return v
}
