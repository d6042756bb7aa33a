package logfaults

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/history"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/runner"
)

const (
	minCrashes = 3 // within history.CrashWindow
	// searchTimeout limits the search of a large log after Patroni has lost its connection several times.
	searchTimeout = 3 * time.Second
)

// findCrashes returns the recent crashes. What it cannot read beyond the sample would only add to them.
func (l serverLog) findCrashes(ctx context.Context, now time.Time) (crashes history.Crashes) {
	since := now.Add(-history.CrashWindow)
	for _, e := range l.Entries {
		crashes.Add(e)
	}
	isLeftOut := func(c history.Crash) bool { return c.Time.Before(since) || isReportedElsewhere(c) }
	crashes = slices.DeleteFunc(crashes, isLeftOut)
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	read := history.OpenLog(ctx, l.reader)
	if len(crashes) >= minCrashes {
		_ = crashes.FindKillers(read)
	} else if l.WholeSince.After(since) {
		found, _ := history.SearchCrashes(read, since, minCrashes)
		if found = slices.DeleteFunc(found, isLeftOut); len(found) > len(crashes) {
			return found
		}
	}
	return crashes
}

// isReportedElsewhere reports whether a crash comes from a fault that status sees for as long as it lasts: a full or
// read-only disk, a recovery that fails, or a postmaster that is gone.
func isReportedElsewhere(c history.Crash) bool {
	m := c.Message
	return c.Cause == history.DiskFull || m.State == "42501" || m.Process == "startup" || m.Severity == "FATAL"
}

func (r *Report) addCrashes(from source, crashes history.Crashes, now time.Time) {
	n := len(crashes)
	if n == 0 {
		return
	}
	last := crashes[n-1]
	span, silence := last.Time.Sub(crashes[0].Time), now.Sub(last.Time)
	what := from.String() + " crashed"
	if n > 1 {
		what += fmt.Sprintf(" %d times in %s, last", n, formatSpan(span))
	}
	what += " " + formatSpan(silence) + " ago"
	quoted := " (" + clean(last.Message.Text) + ")"
	const factor = 5
	if n < minCrashes || silence > max(time.Minute, factor*span/time.Duration(n-1)) {
		r.addNote(what + quoted)
		return
	}
	_, running, _ := strings.Cut(last.Message.Detail, ": ")
	f := runner.Finding{
		Code: fault.RepeatedCrashes, Object: from.host.Name, Layer: runner.LayerDatabase, Kind: runner.FaultCause,
		Hinders: from.abilities, Query: clean(cmp.Or(last.Message.Statement, running)),
	}
	why, cure := explainCrash(from, last, f.Query != "")
	f.Harm = "sessions on " + from.host.Name + " keep being disconnected"
	r.Findings = append(r.Findings, f.Cure(from.title+" keeps crashing", cure).Explain("%s%s%s.", what, why, quoted))
}

const lessMemory = "lower work_mem, maintenance_work_mem or max_connections in postgres.parameters, " +
	"or give the host more memory"

func explainCrash(from source, c history.Crash, hasQuery bool) (why string, cure advice.Advice) {
	if hasQuery {
		cure = advice.Say("stop the client that sends the statement, which -v shows; or ")
	}
	switch {
	case c.Cause == history.OutOfMemory:
		return ", because it ran out of memory", cure.Say(lessMemory)
	case c.IsKilled():
		return ", by SIGKILL, which the OOM killer sends when memory runs out",
			cure.Say(lessMemory + "; if a script sends that signal, let it use pg_terminate_backend")
	}
	return "", cure.Say("look for a failing disk, or for an update of PostgreSQL or an extension; ").
		Add(journal.More(from.host.Name, from.unit))
}
