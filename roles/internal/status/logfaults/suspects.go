package logfaults

import (
	"cmp"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
	"github.com/pgrun/pgrun/runner"
)

// Suspect is a repeated error whose cause may still be there. A silent log does not show that: the client may only have
// given up.
type Suspect struct {
	Cause                 pgcodes.Cause
	Role, Database, State string
	Relation              string // the name that the error quotes, if its cause is in a relation
	// Count is the most errors within pgcodes.ErrorWindow.
	Count int
	// Errors has the count and one line, and is safe to print.
	Errors string
	end    time.Time
}

func newSuspect(m hostlog.Message) Suspect {
	s := Suspect{Cause: pgcodes.LookupCause(m), Role: m.User, Database: m.Database, State: m.State}
	if s.Cause == pgcodes.SpentSequence || s.Cause == pgcodes.NoReplicaIdentity {
		s.Relation = cmp.Or(hostlog.ListQuoted(m.Text)...)
	}
	return s
}

// listSuspects goes by the whole sample, since these causes outlive a restart. The newest come first.
func (l serverLog) listSuspects(now time.Time) (suspects []Suspect) {
	const minErrors = 3
	all := map[Suspect]*series{}
	counts := map[Suspect]int{}
	for _, e := range l.Entries {
		m := e.Message
		m.State = pgcodes.InferState(m)
		key := newSuspect(m)
		if key.Cause == pgcodes.NoCause || isOwn(m) {
			continue
		}
		if all[key] == nil {
			all[key] = &series{ErrorVerdict: pgcodes.ErrorVerdict{Within: pgcodes.ErrorWindow}}
		}
		s := all[key]
		s.times, s.last = append(s.times, e.Time), m
		counts[key] = max(counts[key], len(s.listRecent()))
	}
	for suspect, s := range all {
		if suspect.Count = counts[suspect]; suspect.Count >= minErrors {
			suspect.Errors, suspect.end = s.describeErrors(now), s.end()
			suspects = append(suspects, suspect)
		}
	}
	slices.SortFunc(suspects, func(a, b Suspect) int { return cmp.Or(b.end.Compare(a.end), cmp.Compare(a.Role, b.Role)) })
	return suspects
}

// Withdraw removes the fault that quotes a suspect's errors, and reports whether there was one.
func (r *Report) Withdraw(s Suspect) bool {
	before := len(r.Findings)
	s.Count, s.Errors, s.end = 0, "", time.Time{}
	r.Findings = slices.DeleteFunc(r.Findings,
		func(f runner.Finding) bool { return newSuspect(r.quoted[f.String()]) == s })
	return len(r.Findings) < before
}
