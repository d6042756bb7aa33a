package historyreport

import (
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/logs/history"
)

// listCrashes returns an entry for each series of crashes of a server that kept its role.
func (c *cluster) listCrashes(runs []Entry) (entries []Entry) {
	for _, h := range c.hosts {
		rest := slices.DeleteFunc(slices.Clone(h.member.Crashes), func(crash history.Crash) bool {
			return !c.period.Includes(c.correct(h.name, crash.Time))
		})
		for len(rest) > 0 {
			n := 1
			for n < len(rest) && rest[n].Cause == rest[0].Cause && rest[n].Time.Sub(rest[n-1].Time) < history.CrashWindow {
				n++
			}
			e := describeCrashes(h.name, rest[:n])
			e.During = describeRun(c.findRun(runs, h.name, e.Time))
			entries, rest = append(entries, e), rest[n:]
		}
	}
	return entries
}

func describeCrashes(host string, series []history.Crash) Entry {
	first, last := series[0], series[len(series)-1]
	e := Entry{Time: first.Time, Kind: KindCrash, Host: host, Text: "PostgreSQL on " + host + " crashed"}
	if len(series) > 1 {
		e.Text += fmt.Sprintf(" %d times in %s", len(series), duration.Measured(last.Time.Sub(first.Time)))
	}
	switch first.Cause {
	case history.OutOfMemory:
		e.Cause, e.Why = OutOfMemory, host+" ran out of memory"
		if first.IsPresumed {
			e.Why = host + " probably ran out of memory, since its cgroup counts kills by the OOM killer"
		}
	case history.DiskFull:
		e.Cause, e.Why = DiskFull, "a disk of "+host+" was full"
	default:
		e.Cause, e.Why = PostgresCrashed, "one of its processes failed or was killed"
		if first.IsKilled() {
			e.Why = "one of its processes got SIGKILL, which the OOM killer sends when memory runs out"
		}
	}
	for _, line := range slices.Compact([]history.Line{first.Killer, first.Line, last.Line}) {
		if isFound(line) {
			e.Lines = append(e.Lines, Quote{host, line})
		}
	}
	return e
}
