package logfaults

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
)

// PoolSuspect is a role's repeated error that a pool in transaction mode may have caused. The log shows neither whether
// its sessions are pooled, nor whether the statement is simply wrong.
type PoolSuspect struct {
	Cause pgcodes.PoolCause
	Last  hostlog.Message
	// Relation is the name that the last error is about.
	Relation string
	PIDs     []int
	// Errors has the count and one line, and Statement the last statement. Both are safe to print.
	Errors, Statement string
}

// listPoolSuspects goes by the last minute: a pool uses a connection again only when its load needs it.
func (l serverLog) listPoolSuspects(now time.Time) (suspects []PoolSuspect) {
	const minErrors, maxSuspects = 3, 10
	type key struct{ role, database, state string }
	byKey := map[key][]hostlog.Entry{}
	for _, e := range l.Entries {
		if m := e.Message; now.Sub(e.Time) < time.Minute && !isOwn(m) && pgcodes.LookupPoolCause(m) != pgcodes.NotByPool {
			k := key{m.User, m.Database, m.State}
			byKey[k] = append(byKey[k], e)
		}
	}
	for _, entries := range byKey {
		if len(entries) >= minErrors {
			suspects = append(suspects, newPoolSuspect(entries, now))
		}
	}
	slices.SortFunc(suspects, func(a, b PoolSuspect) int {
		return cmp.Or(cmp.Compare(a.Cause, b.Cause), cmp.Compare(a.Last.User, b.Last.User))
	})
	return suspects[:min(len(suspects), maxSuspects)]
}

func newPoolSuspect(entries []hostlog.Entry, now time.Time) PoolSuspect {
	const maxListed = 20
	s := series{last: entries[len(entries)-1].Message}
	suspect := PoolSuspect{Cause: pgcodes.LookupPoolCause(s.last), Last: s.last, Statement: clean(s.last.Statement)}
	for _, e := range slices.Backward(entries) {
		s.times = append(s.times, e.Time)
		if pid := e.Message.PID; len(suspect.PIDs) < maxListed && !slices.Contains(suspect.PIDs, pid) {
			suspect.PIDs = append(suspect.PIDs, pid)
		}
	}
	slices.Reverse(s.times)
	suspect.Errors = s.describeErrors(now)
	suspect.Relation = s.last.Text[strings.LastIndexByte(s.last.Text, ' ')+1:] // "permission denied for table t"
	if names := hostlog.ListQuoted(s.last.Text); len(names) > 0 {
		suspect.Relation = names[0]
	}
	return suspect
}
