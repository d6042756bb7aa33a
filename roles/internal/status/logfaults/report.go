// Package logfaults finds the faults that only the logs of PostgreSQL and PgBouncer show: errors that sessions keep
// getting, refused logins, damaged data and repeated crashes. Package pgcodes says which errors count.
//
// None of them fails a run. Errors that have stopped are a note, unless their cause is still there: see Suspect.
package logfaults

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/runner"
)

// Report is what one log shows.
type Report struct {
	Findings []runner.Finding
	Notes    []runner.Note
	// PoolSuspects is set for a server of a cluster with poolers.
	PoolSuspects []PoolSuspect
	// Suspects is set for a server.
	Suspects []Suspect

	quoted map[string]hostlog.Message // by the text of its finding
}

// ExcuseBarred turns the errors that an import's bar is meant to cause into notes, which show forgotten clients.
func (r *Report) ExcuseBarred(databases []string) {
	r.Findings = slices.DeleteFunc(r.Findings, func(f runner.Finding) bool {
		m := r.quoted[f.String()]
		isMeant := slices.Contains(databases, m.Database) &&
			(f.Code == fault.LoginsRefused && m.State == "42501" || f.Code == fault.ReadOnlySessions || m.State == "57P01")
		if isMeant {
			r.addNote("since an import blocks connections to the database, " + f.Describe().String())
		}
		return isMeant
	})
}

// AddTo adds the report to a status.
func (r Report) AddTo(status *runner.Status) {
	status.AddFindings(r.Findings...)
	status.Notes = append(status.Notes, r.Notes...)
}

const noteSubject = "errors"

func (r *Report) addNote(text string) {
	r.Notes = append(r.Notes, runner.Note{Subject: noteSubject, Text: advice.Say(text)})
}

// source is the service whose log is read.
type source struct {
	title     string
	unit      string // as package journal names it
	host      runner.Peer
	abilities runner.Ability // of its clients
	hasPooler bool
	dataDir   string
}

func (s source) String() string { return s.title + " on " + s.host.Name }

func (r *Report) addUnread(from source, err error) {
	f := runner.Finding{Code: fault.StateUnknown, Object: from.title + "'s log", Kind: runner.FaultUnknown}
	r.Findings = append(r.Findings, f.With(fmt.Sprintf("the errors of %s are unknown", from)).
		Explain("Its log could not be read (%v).", err))
}

// maxPerCode keeps a fault that hits a thousand roles from filling the screen.
const maxPerCode = 3

func (r *Report) addSeries(from source, list []*series, now time.Time) {
	objects := map[fault.Code][]string{}
	r.quoted = map[string]hostlog.Message{}
	var notes int
	// A role has one fault of each code. Errors that may have ended must not hide those that go on.
	slices.SortStableFunc(list, func(a, b *series) int {
		return cmp.Compare(now.Sub(a.end())/constantSilence, now.Sub(b.end())/constantSilence)
	})
	for _, s := range list {
		switch shown := objects[s.Fault]; {
		case !s.hasStopped(now):
			if f := s.toFinding(from, now); len(shown) < maxPerCode && !slices.Contains(shown, f.Object) {
				r.Findings, objects[s.Fault] = append(r.Findings, f), append(shown, f.Object)
				r.quoted[f.String()] = s.last
			}
		case notes < maxPerCode:
			notes++
			r.addNote(fmt.Sprintf("in %s, %s had %s", from, s.describeVictim(), s.describeErrors(now)))
		}
	}
}

// readUntilClear reads a log again while it is open whether errors go on. Those of a client that has retried through a
// failover or a repair may have ended a moment ago.
//
// Bounded: by constantSilence.
func readUntilClear(ctx context.Context, read func() []*series) (list []*series, now time.Time) {
	const minInterval, maxInterval = 100 * time.Millisecond, 400 * time.Millisecond
	began := time.Now()
	isOpen := func(s *series) bool {
		return s.allowedSilence() == constantSilence && !s.hasStopped(now) && s.end().Before(began)
	}
	for now = began; ; now = time.Now() {
		if list = read(); !slices.ContainsFunc(list, isOpen) {
			return list, now
		}
		interval := min(max(now.Sub(began), minInterval), maxInterval)
		if err := modules.Pause(ctx, interval); err != nil { // for the client's next attempt
			return list, now
		}
	}
}

// isFromFuture reports whether a line was logged before the clock was set back. It would never grow old.
func isFromFuture(at time.Time) bool { return time.Until(at) > time.Minute }

// clean makes users' data fit into a message.
func clean(text string) string { return journald.Clean(hostlog.MaskPasswords(text)) }

func isOwnRole(name string) bool { return name == "pgbouncer" || strings.HasPrefix(name, "pgrun_") }

// formatSpan never returns "0 s": a log may have whole seconds, and its clock may be ahead.
func formatSpan(d time.Duration) string {
	return duration.Rounded(max(d.Round(time.Second), time.Second))
}
