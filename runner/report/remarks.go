package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/runner"
)

const (
	// mostRemarks is how many lines a section at the end of a run has.
	mostRemarks = 20
	// mostOfHost is how many of them a host has, where they are too many: one host
	// must not hide what the others say.
	mostOfHost = 5
	// mostKept is how many remarks are kept for that. Equal ones share a line.
	mostKept = 2000
)

// remarks are what is shown at the end of the run.
type remarks struct {
	list    []runner.Event
	more    int // that were not kept
	longest runner.Event
}

func (r *remarks) add(e runner.Event) {
	if e.MS > r.longest.MS {
		r.longest = e
	}
	if len(r.list) == mostKept {
		r.more++
		return
	}
	r.list = append(r.list, e)
}

// remark is a line of a section.
type remark struct {
	hosts []string
	text  string
}

// joined returns the remarks as lines. Warnings that are equal share one, and so do
// neighbours if there are too many.
func (r *remarks) joined(text func(runner.Event) string) []remark {
	var list []remark
	known := map[string]int{}
	for _, e := range r.list {
		said := line(text(e))
		i, ok := known[said]
		if ok && (e.Event == runner.EventWarning || len(r.list) > mostRemarks && i == len(list)-1) {
			if !slices.Contains(list[i].hosts, e.Host) { // a check and a role may warn of the same
				list[i].hosts = append(list[i].hosts, e.Host)
			}
			continue
		}
		known[said] = len(list)
		list = append(list, remark{hosts: []string{e.Host}, text: said})
	}
	if len(list) <= mostRemarks {
		return list
	}
	of := map[string]int{}
	fair := slices.DeleteFunc(slices.Clone(list), func(l remark) bool {
		of[l.hosts[0]]++
		return of[l.hosts[0]] > mostOfHost
	})
	r.more += len(list) - len(fair)
	return fair
}

// section returns a title and what hosts said. Lines that are too many are counted.
func (v *view) section(c color, title string, r remarks, text func(runner.Event) string) string {
	list := r.joined(text)
	if len(list) == 0 {
		return ""
	}
	if c == plain {
		c = bold
	}
	more := max(0, len(list)-mostRemarks)
	list = list[:len(list)-more]
	more += r.more
	column := 0
	for _, l := range list {
		column = max(column, min(width(names(l.hosts)), 34))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "\n%s\n", v.paint(c, title))
	for _, l := range list {
		b.WriteString(v.remarkLine(plain, names(l.hosts), l.text, column))
	}
	if more > 0 {
		fmt.Fprintf(&b, "  and %d more\n", more)
	}
	return b.String()
}

func (v *view) remarkLine(c color, hosts, text string, column int) string {
	if hosts == "" {
		return v.indented(text, "  ")
	}
	under := 2 + max(column, width(hosts)) + 2
	lines := wrap(text, v.room(under))
	return "  " + v.paint(c, pad(hosts, column)+"  ") + strings.Join(lines, "\n"+strings.Repeat(" ", under)) + "\n"
}

// report returns what was done on each host, in the order of the run, and the
// longest time for which clients could not write:
//
//	REPORT
//	  db2  PostgreSQL 17.11 -> 17.12
//	  db1  PostgreSQL 17.11 -> 17.12, after a switchover to db2
//	  longest gap between two writes: 2.3 s, in the turn of db1
func (v *view) report() string {
	text := v.section(plain, "REPORT", v.reports, func(e runner.Event) string { return e.Why })
	if longest := v.reports.longest; longest.MS > 0 {
		text += fmt.Sprintf("  longest gap between two writes: %s, in the turn of %s\n",
			v.paint(bold, seconds(milliseconds(longest.MS))), longest.Host)
	}
	return text
}

// plan returns what would interrupt a service, in the order of the run:
//
//	PLAN: what would interrupt a service, in this order
//	  db2  PostgreSQL restarts: it needs that for max_connections
//	  db1  PostgreSQL restarts, after a switchover to db2 (about 2.3 s without writes)
func (v *view) plan() string {
	return v.section(plain, "PLAN: what would interrupt a service, in this order", v.plans, func(e runner.Event) string {
		if e.MS == 0 {
			return e.Why
		}
		return e.Why + fmt.Sprintf(" (about %s without writes)", seconds(milliseconds(e.MS)))
	})
}

// due returns the restarts that were postponed.
func (v *view) due() string {
	text := v.section(plain, "DUE: restarts that were postponed", v.dues, func(e runner.Event) string { return e.Why })
	if text != "" {
		text += v.indented("Run `pgrun restart.yml` with the same inventory to make them, one host at a time.", "  ")
	}
	return text
}

// warned returns the warnings of all hosts, in the order in which they came:
//
//	WARNINGS
//	  db3 leads and is not in this run: roles and databases were left as they are
func (v *view) warned() string {
	return v.section(yellow, "WARNINGS", v.warnings, func(e runner.Event) string { return e.Why })
}

func milliseconds(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
