package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/runner"
)

const (
	// maxRemarks is the number of lines in a final section.
	maxRemarks = 20
	// maxRemarksPerHost limits each host's lines in an overfull section, so that one host cannot crowd out the others.
	maxRemarksPerHost = 5
	// maxStoredRemarks is how many remarks are stored for a section. Equal ones share a line.
	maxStoredRemarks = 2000
)

// remarks collects the events for one final section.
type remarks struct {
	list    []runner.Event
	more    int // number of remarks that were not stored
	longest runner.Event
}

func (r *remarks) add(e runner.Event) {
	if e.MS > r.longest.MS {
		r.longest = e
	}
	if len(r.list) == maxStoredRemarks {
		r.more++
		return
	}
	r.list = append(r.list, e)
}

// remark is a line of a section.
type remark struct {
	hosts []string
	text  string
	event runner.Event // the first with that text
}

func (r remark) isFault() bool { return r.event.Step == platform.StepDiagnosis }

// mergeLines converts the remarks to lines, merging identical warnings. If there are too many lines, it also merges
// other remarks that are identical and adjacent.
func (r *remarks) mergeLines(text func(runner.Event) string) []remark {
	var list []remark
	known := map[string]int{}
	for _, e := range r.list {
		content := cleanLine(text(e))
		i, ok := known[content]
		unordered := e.Event == runner.EventWarning || e.Event == runner.EventStatus
		if ok && (unordered || len(r.list) > maxRemarks && i == len(list)-1) {
			if !slices.Contains(list[i].hosts, e.Host) { // a check and a role may give the same warning
				list[i].hosts = append(list[i].hosts, e.Host)
			}
			continue
		}
		known[content] = len(list)
		list = append(list, remark{hosts: []string{e.Host}, text: content, event: e})
	}
	if len(list) <= maxRemarks {
		return list
	}
	of := map[string]int{}
	fair := slices.DeleteFunc(slices.Clone(list), func(l remark) bool {
		of[l.hosts[0]]++
		return of[l.hosts[0]] > maxRemarksPerHost
	})
	r.more += len(list) - len(fair)
	return fair
}

// formatSection returns a title and the hosts' remarks. Lines beyond the limit are replaced by "and N more".
func (v *view) formatSection(c color, title string, r remarks, text func(runner.Event) string) string {
	list := r.mergeLines(text)
	if len(list) == 0 {
		return ""
	}
	if c == plain {
		c = bold
	}
	more := max(0, len(list)-maxRemarks)
	list = list[:len(list)-more]
	more += r.more
	column := 0
	for _, l := range list {
		if !l.isFault() {
			column = max(column, min(displayWidth(formatHosts(l.hosts)), 34))
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "\n%s\n", v.colorize(c, title))
	for i, l := range list {
		if i > 0 && (l.isFault() || list[i-1].isFault()) {
			b.WriteString("\n")
		}
		if l.isFault() {
			b.WriteString(v.formatFault(c, formatHosts(l.hosts), l.event))
		} else {
			b.WriteString(v.remarkLine(formatHosts(l.hosts), l.text, column))
		}
	}
	if more > 0 {
		fmt.Fprintf(&b, "  and %d more\n", more)
	}
	return b.String()
}

func (v *view) remarkLine(hosts, text string, column int) string {
	if hosts == "" {
		return v.indentText(text, "  ")
	}
	under := 2 + max(column, displayWidth(hosts)) + 2
	lines := wrapText(text, v.columnsLeft(under))
	return "  " + padRight(hosts, column) + "  " + strings.Join(lines, "\n"+strings.Repeat(" ", under)) + "\n"
}

// reportSection returns what was done on each host, in the order of the run, and the
// longest time for which clients could not write:
//
//	REPORT
//	  db2  PostgreSQL 17.11 -> 17.12
//	  db1  PostgreSQL 17.11 -> 17.12, after a switchover to db2
//	  longest gap between two writes: 2.3 s, during the step on db1
func (v *view) reportSection() string {
	text := v.formatSection(plain, "REPORT", v.reports, func(e runner.Event) string { return e.Why })
	if longest := v.reports.longest; longest.MS > 0 {
		text += fmt.Sprintf("  longest gap between two writes: %s, during the step on %s\n",
			v.colorize(bold, duration.Measured(fromMillis(longest.MS))), longest.Host)
	}
	return text
}

// planSection returns what would interrupt a service, in the order of the run:
//
//	PLAN: what would interrupt a service, in this order
//	  db2  PostgreSQL restarts: it needs that for max_connections
//	  db1  PostgreSQL restarts, after a switchover to db2 (about 2.3 s without writes)
func (v *view) planSection() string {
	return v.formatSection(plain, "PLAN: what would interrupt a service, in this order", v.plans,
		func(e runner.Event) string {
			if e.Endless {
				return e.Why + " (no writes for an unlimited time)"
			}
			if e.MS == 0 {
				return e.Why
			}
			return e.Why + fmt.Sprintf(" (about %s without writes)", duration.Measured(fromMillis(e.MS)))
		})
}

// dueSection returns the restarts that were postponed.
func (v *view) dueSection() string {
	text := v.formatSection(plain, "DUE: restarts that were postponed", v.dues,
		func(e runner.Event) string { return e.Why })
	if text != "" {
		text += v.indentText("Run `pgrun restart.yml` with the same inventory to perform them, one host at a time.", "  ")
	}
	return text
}

// warningsSection returns the warnings of all hosts, in the order in which they came:
//
//	WARNINGS
//	  db3 is the leader and is not in this run: roles and databases were left as they are
func (v *view) warningsSection() string {
	return v.formatSection(yellow, "WARNINGS", v.warnings,
		func(e runner.Event) string { return e.Why + formatCodeAndQuery(e) })
}

func fromMillis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
