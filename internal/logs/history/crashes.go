package history

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

// Crash is a failure of one of PostgreSQL's processes that has ended all sessions.
type Crash struct {
	Line
	// Cause is DiskFull, OutOfMemory or PostgresCrashed.
	Cause SignKind
	// Killer is the line in which the kernel or systemd reports a kill for lack of memory.
	Killer Line `json:",omitzero"`
	// IsPresumed is set if only a counter suggests the Cause.
	IsPresumed bool `json:",omitzero"`
	// Message is the first about the crash. It may hold users' data, so it stays on the host.
	Message hostlog.Message `json:"-"`
}

// CrashWindow is the time within which crashes belong together.
const CrashWindow = 10 * time.Minute

var killedChild = regexp.MustCompile(`\(PID \d+\)\D+9\b`)

// IsKilled reports whether the process got SIGKILL.
func (c Crash) IsKilled() bool { return killedChild.MatchString(cmp.Or(c.Message.Text, c.Text)) }

// Crashes are in the order of time.
type Crashes []Crash

// crashSpread is how far apart the lines about one crash are.
const crashSpread = 2 * time.Second

// Add takes the next entry of PostgreSQL's log.
func (list *Crashes) Add(e hostlog.Entry) {
	m := e.Message
	if !isCrash(e) {
		return
	}
	if n := len(*list); n > 0 && (*list)[n-1].isContinuedBy(e) {
		return
	}
	e.Text = hostlog.MaskPasswords(m.Severity + ": " + m.Text)
	sign, _ := classifyPostgres(e)
	*list = append(*list, Crash{Line: sign.Line, Cause: sign.Kind, Message: m})
}

func isCrash(e hostlog.Entry) bool {
	m := e.Message
	// Any function can log the postmaster's words.
	isPostmasters := m.Severity == "LOG" && cmp.Or(m.Process, "postmaster") == "postmaster" && m.Context == ""
	if isPostmasters && strings.Contains(m.Text, "(PID ") || m.Severity == "FATAL" && strings.Contains(m.Text, "master") {
		sign, _ := classifyPostgres(e)
		return sign.Kind == PostgresCrashed
	}
	return m.Severity == "PANIC"
}

// isContinuedBy reports whether an entry is about the same crash. The postmaster logs only the first process that
// exits, and only once its core has been dumped.
func (c Crash) isContinuedBy(e hostlog.Entry) bool {
	if c.Message.Severity == "LOG" && e.Message.Severity == "LOG" {
		return false
	}
	return e.Time.Sub(c.Time) < crashSpread || strings.Contains(e.Message.Text, "(PID "+strconv.Itoa(c.Message.PID)+")")
}

// FindKillers marks the crashes that the OOM killer has caused.
func (list Crashes) FindKillers(read Log) error {
	const maxDelay = 10 * time.Second // a large process takes long to exit
	if !slices.ContainsFunc(list, Crash.IsKilled) {
		return nil
	}
	return read(hostlog.Query{
		Services: []hostlog.Service{hostlog.Kernel, hostlog.Patroni},
		Since:    list[0].Time.Add(-maxDelay), Until: list[len(list)-1].Time.Add(crashSpread),
	}, func(e hostlog.Entry) {
		sign, _ := classify(e)
		for i, c := range list {
			if sign.Kind == OutOfMemory && c.IsKilled() && c.Time.Sub(e.Time).Abs() < maxDelay {
				list[i].Cause, list[i].Killer = OutOfMemory, sign.Line
			}
		}
	})
}

// lapses are the times in which Patroni lost its connection to PostgreSQL. Every crash is in one, so that the rest of
// PostgreSQL's log, which may have terabytes, need not be read.
type lapses struct {
	periods []Period
	healthy time.Time // Patroni's last loop without an action
}

func (l *lapses) add(e hostlog.Entry) {
	if strings.Contains(e.Text, ": no action. ") {
		l.healthy = e.Time
		return
	}
	if !strings.HasPrefix(e.Text, "INFO: establishing a new patroni") &&
		!strings.HasPrefix(e.Text, "WARNING: Postgresql is not running") {
		return
	}
	p := Period{e.Time.Add(-maxLoop), e.Time}
	if l.healthy.After(p.Since) {
		p.Since = l.healthy
	}
	p = p.widen(crashSpread)
	if n := len(l.periods); n > 0 && !p.Since.After(l.periods[n-1].Until) {
		l.periods[n-1].Until = p.Until
	} else {
		l.periods = append(l.periods, p)
	}
}

// findCrashes reads the newest lapses first, since time may run out.
func (l *lapses) findCrashes(read Log, asked Period) (all Crashes, err error) {
	const maxCrashes = 200
	for _, p := range slices.Backward(l.periods) {
		if len(all) >= maxCrashes || !asked.Includes(p.Since) && !p.Includes(asked.Since) {
			continue
		}
		var found Crashes
		unread := read(hostlog.Query{
			Services: []hostlog.Service{hostlog.Postgres}, Since: p.Since, Until: p.Until, OnlyTrouble: true,
		}, found.Add)
		err = cmp.Or(err, unread, found.FindKillers(read))
		all = append(found, all...)
	}
	return all[max(0, len(all)-maxCrashes):], err
}

// SearchCrashes finds the crashes since a time in a log that is too large to read. It does not read that log at all
// unless Patroni has had to connect at least minCount times.
func SearchCrashes(read Log, since time.Time, minCount int) (Crashes, error) {
	var l lapses
	var count int
	err := read(hostlog.Query{Services: []hostlog.Service{hostlog.Patroni}, Since: since}, func(e hostlog.Entry) {
		l.add(e)
		if strings.HasPrefix(e.Text, "INFO: establishing a new patroni") && !strings.Contains(e.Text, "restapi") {
			count++
		}
	})
	if err != nil {
		return nil, err
	}
	if count < minCount {
		return nil, nil
	}
	return l.findCrashes(read, Period{Since: since})
}

// omitEndsOfTerms leaves out the crashes that are part of a change of leader.
func omitEndsOfTerms(crashes Crashes, terms []Term) Crashes {
	return slices.DeleteFunc(crashes, func(c Crash) bool {
		return slices.ContainsFunc(terms, func(t Term) bool {
			return t.IsOver && Period{t.Last.Time, t.closed}.Includes(c.Time)
		})
	})
}
