package logfaults

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/runner"
)

const (
	minCrashes = 3 // within history.CrashWindow
	// searchTimeout limits the search of a large log after Patroni has lost its connection.
	searchTimeout = 3 * time.Second
)

// findCrashes returns the recent crashes. What it cannot read beyond the sample would only add to them.
func (l serverLog) findCrashes(ctx context.Context, now time.Time) (crashes history.Crashes) {
	since := now.Add(-history.CrashWindow)
	for _, e := range l.Entries {
		crashes.Add(e)
	}
	isOld := func(c history.Crash) bool { return c.Time.Before(since) }
	crashes = slices.DeleteFunc(crashes, isOld)
	searching, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	read := history.OpenLog(searching, l.reader)
	_ = crashes.FindKillers(read)
	if len(crashes) < minCrashes && l.WholeSince.After(since) {
		found, _ := history.SearchCrashes(read, since, len(crashes)+1)
		if found = slices.DeleteFunc(found, isOld); len(found) > len(crashes) {
			crashes = found
		}
	}
	crashes.AttributeKills(ctx, l.reader)
	return crashes
}

// isReportedElsewhere reports whether a crash comes from a fault that status sees for as long as it lasts: a full or
// read-only disk, a recovery that fails, or a postmaster that is gone.
func isReportedElsewhere(c history.Crash) bool {
	m := c.Message
	return c.Cause == history.DiskFull || m.State == "42501" || m.Process == "startup" || m.Severity == "FATAL"
}

// addCrashes adds a note from the first crash on, and a fault while they repeat. who is the last one's session, or "".
func (r *Report) addCrashes(from source, crashes history.Crashes, who string, now time.Time) {
	last := crashes[len(crashes)-1]
	what := describeCrashes(from, crashes, who, now)
	r.Notes = append(r.Notes, runner.Note{Subject: observed.CrashSubject, Text: advice.Say(what),
		Figures: map[string]int64{
			"crashes": int64(len(crashes)), "seconds_ago": int64(now.Sub(last.Time).Seconds()),
		}})
	if isReportedElsewhere(last) || !isRepeating(slices.DeleteFunc(slices.Clone(crashes), isReportedElsewhere), now) {
		return
	}
	_, running, _ := strings.Cut(last.Message.Detail, ": ")
	f := runner.Finding{
		Code: fault.RepeatedCrashes, Object: from.host.Name, Layer: runner.LayerDatabase, Kind: runner.FaultCause,
		Hinders: from.abilities, Query: clean(cmp.Or(last.Message.Statement, running)), Ago: now.Sub(last.Time),
	}
	f.Harm = "sessions on " + from.host.Name + " keep being disconnected"
	var cure advice.Text
	if who != "" {
		cure = advice.Say("stop the client of " + who + ", whose statement -v shows; or ")
	} else if f.Query != "" {
		cure = advice.Say("stop the client that sends the statement, which -v shows; or ")
	}
	cure = cure.Say(adviseOnCrash(last) + "; ").Add(journald.More(from.host.Name, from.unit))
	f = f.Cure(from.title+" keeps crashing", cure)
	r.Findings = append(r.Findings, f.Explain("%s.", describeCrashes(from, crashes, "", now)))
}

// isRepeating reports whether the next crash is to be expected.
func isRepeating(crashes history.Crashes, now time.Time) bool {
	const factor = 5
	n := len(crashes)
	if n < minCrashes {
		return false
	}
	last := crashes[n-1].Time
	return now.Sub(last) <= max(time.Minute, factor*last.Sub(crashes[0].Time)/time.Duration(n-1))
}

func describeCrashes(from source, crashes history.Crashes, who string, now time.Time) string {
	what, last := from.String()+" crashed", crashes[len(crashes)-1]
	if len(crashes) > 1 {
		what += fmt.Sprintf(" %d times in %s, last", len(crashes), formatSpan(last.Time.Sub(crashes[0].Time)))
	}
	switch what += " " + formatSpan(now.Sub(last.Time)) + " ago"; {
	case last.IsPresumed:
		what += ", probably because it ran out of memory: its cgroup counts a kill by the OOM killer"
	case last.Cause == history.OutOfMemory:
		what += ", because it ran out of memory"
	case last.IsKilled():
		what += ", by SIGKILL, which the OOM killer sends when memory runs out"
	}
	if what += " (" + clean(last.Message.Text) + ")"; who != "" {
		what += ". The process served " + who
	}
	return what
}

const lessMemory = "lower work_mem, maintenance_work_mem or max_connections in postgres.parameters, " +
	"or give the host more memory"

func adviseOnCrash(c history.Crash) string {
	switch {
	case c.Cause == history.OutOfMemory:
		return lessMemory
	case c.IsKilled():
		return lessMemory + "; if a script sends that signal, let it use pg_terminate_backend"
	}
	return "look for a failing disk, or for an update of PostgreSQL or an extension"
}
