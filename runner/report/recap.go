package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

const (
	// eachHost is the number of hosts up to which each has a row of the recap.
	// Above it, hosts with the same numbers share one.
	eachHost = 12
	// mostRows is how many rows there are before the other hosts are summed up.
	mostRows = 20
)

// numbers is the width of the columns after the names.
const numbers = 2 + len("  would change  unchanged  skipped  failed")

// recapRow is a row of the recap.
type recapRow struct {
	hosts  []string
	name   string
	counts runner.Counts
}

// recap returns the table of hosts, with failed ones first, and a closing line.
func (v *view) recap(e runner.Event) string {
	check := e.Check != nil && *e.Check
	rows := recapRows(e.Hosts)
	column := len("host")
	for _, r := range rows {
		column = max(column, width(r.name))
	}
	column = min(column, 34, max(len("host"), v.room(numbers)))
	text := "\n" + v.paint(bold, "RECAP") + "\n"
	changed := "changed"
	if check {
		changed = "would change"
	}
	if len(rows) > 0 {
		text += fmt.Sprintf("  %s  %*s  unchanged  skipped  failed\n", pad("host", column), len("would change"), changed)
	}
	for _, r := range rows {
		text += v.recapRow(pad(r.name, column), r.counts)
	}
	return text + "\n" + v.closing(e, check) + "\n"
}

func recapRows(hosts map[string]runner.Counts) []recapRow {
	var rows []recapRow
	at := map[runner.Counts]int{}
	for _, name := range slices.SortedFunc(maps.Keys(hosts), natural) {
		counts := hosts[name]
		if i, known := at[counts]; known && len(hosts) > eachHost {
			rows[i].hosts = append(rows[i].hosts, line(name))
			continue
		}
		at[counts] = len(rows)
		rows = append(rows, recapRow{hosts: []string{line(name)}, counts: counts})
	}
	slices.SortStableFunc(rows, func(a, b recapRow) int {
		return cmp.Or(cmp.Compare(gravity(b.counts), gravity(a.counts)), cmp.Compare(len(b.hosts), len(a.hosts)))
	})
	if len(rows) > mostRows {
		rows = append(rows[:mostRows-1], sum(rows[mostRows-1:]))
	}
	for i, r := range rows {
		if r.name == "" {
			rows[i].name = names(r.hosts)
		}
	}
	return rows
}

// sum returns one row for several.
func sum(rows []recapRow) recapRow {
	hosts, all := 0, runner.Counts{}
	for _, r := range rows {
		n := len(r.hosts)
		hosts += n
		all.Changed += n * r.counts.Changed
		all.Unchanged += n * r.counts.Unchanged
		all.Skipped += n * r.counts.Skipped
		all.Failed += n * r.counts.Failed
		if r.counts.Unreachable {
			all.Failed += n
		}
	}
	return recapRow{name: fmt.Sprintf("%d more, in sum", hosts), counts: all}
}
func (v *view) recapRow(name string, c runner.Counts) string {
	if c.Unreachable {
		return "  " + v.paint(bright, name) + "  " + v.paint(bright, " unreachable") + "\n"
	}
	paint := green
	switch {
	case c.Failed > 0:
		paint = red
	case c.Changed > 0:
		paint = yellow
	}
	return fmt.Sprintf("  %s  %12d  %9d  %7d  %6d\n", v.paint(paint, name), c.Changed, c.Unchanged, c.Skipped, c.Failed)
}

// closing returns how the run ended, in one line.
func (v *view) closing(e runner.Event, check bool) string {
	changed, bad := 0, 0
	for _, c := range e.Hosts {
		changed += c.Changed
		if c.Failed > 0 || c.Unreachable {
			bad++
		}
	}
	end := " in " + seconds(v.Now().Sub(v.began))
	notOK := e.OK != nil && !*e.OK
	switch {
	case bad > 0:
		return v.paint(red, fmt.Sprintf("failed on %s", Count(bad, "host"))) + end + because(e.Why)
	case notOK:
		return v.paint(red, "stopped") + end + because(e.Why)
	case check && changed > 0:
		return v.paint(yellow, Count(changed, "step")+" would change; nothing was changed") + end
	case check:
		return v.paint(green, "nothing would change") + end
	case changed > 0:
		return strings.TrimSuffix(v.paint(green, "done")+": "+Count(changed, "step")+" changed"+end+"\n"+v.Next, "\n")
	}
	return v.paint(green, "done: nothing to change") + end
}

// gravity orders hosts for the recap.
func gravity(c runner.Counts) int {
	switch {
	case c.Unreachable:
		return 3
	case c.Failed > 0:
		return 2
	case c.Changed > 0:
		return 1
	}
	return 0
}
