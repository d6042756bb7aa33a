package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/runner"
)

const (
	// maxUngroupedHosts is the largest run in which every host gets its own recap row. With more hosts, those with equal
	// counts share a row.
	maxUngroupedHosts = 12
	// maxRows is the number of rows after which the remaining hosts are summed up.
	maxRows = 20
)

// countsWidth is the width of the columns after the names.
const countsWidth = 2 + len("  would change  unchanged  skipped  failed")

// recapRow is a row of the recap.
type recapRow struct {
	hosts  []string
	name   string
	counts runner.Counts
}

// formatRecap returns the table of hosts, with failed ones first, and a closing line.
func (v *view) formatRecap(e runner.Event) string {
	check := e.Check != nil && *e.Check
	rows := recapRows(e.Hosts)
	column := len("host")
	for _, r := range rows {
		column = max(column, displayWidth(r.name))
	}
	column = min(column, 34, max(len("host"), v.columnsLeft(countsWidth)))
	text := "\n" + v.colorize(bold, "RECAP") + "\n"
	changed := "changed"
	if check {
		changed = "would change"
	}
	if len(rows) > 0 {
		text += fmt.Sprintf("  %s  %*s  unchanged  skipped  failed\n", padRight("host", column), len("would change"), changed)
	}
	for _, r := range rows {
		text += v.recapRow(padRight(r.name, column), r.counts)
	}
	return text + v.formatHiddenChanges() + "\n" + v.closingLine(e, check) + "\n"
}

func recapRows(hosts map[string]runner.Counts) []recapRow {
	var rows []recapRow
	at := map[runner.Counts]int{}
	for _, name := range slices.SortedFunc(maps.Keys(hosts), compareNatural) {
		counts := hosts[name]
		if i, known := at[counts]; known && len(hosts) > maxUngroupedHosts {
			rows[i].hosts = append(rows[i].hosts, cleanLine(name))
			continue
		}
		at[counts] = len(rows)
		rows = append(rows, recapRow{hosts: []string{cleanLine(name)}, counts: counts})
	}
	slices.SortStableFunc(rows, func(a, b recapRow) int {
		return cmp.Or(cmp.Compare(severityOf(b.counts), severityOf(a.counts)), cmp.Compare(len(b.hosts), len(a.hosts)))
	})
	if len(rows) > maxRows {
		rows = append(rows[:maxRows-1], sumRows(rows[maxRows-1:]))
	}
	for i, r := range rows {
		if r.name == "" {
			rows[i].name = formatHosts(r.hosts)
		}
	}
	return rows
}

// sumRows merges several rows into one.
func sumRows(rows []recapRow) recapRow {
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
		return "  " + v.colorize(bright, name) + "  " + v.colorize(bright, " unreachable") + "\n"
	}
	paint := green
	switch {
	case c.Failed > 0:
		paint = red
	case c.Changed > 0:
		paint = yellow
	}
	return fmt.Sprintf("  %s  %12d  %9d  %7d  %6d\n", v.colorize(paint, name), c.Changed, c.Unchanged, c.Skipped, c.Failed)
}

// closingLine returns the result of the run in one line.
func (v *view) closingLine(e runner.Event, check bool) string {
	changed, bad := 0, 0
	for _, c := range e.Hosts {
		changed += c.Changed
		if c.Failed > 0 || c.Unreachable {
			bad++
		}
	}
	end := " in " + duration.Measured(v.Now().Sub(v.began))
	notOK := e.OK != nil && !*e.OK
	switch {
	case bad > 0:
		return v.colorize(red, fmt.Sprintf("failed on %s", Count(bad, "host"))) + end + inParens(e.Why)
	case len(v.faults.list) > 0:
		return v.colorize(red, "the cluster is unhealthy") + ": " + Count(changed, "step") + " changed" + end
	case notOK:
		return v.colorize(red, "stopped") + end + inParens(e.Why)
	case check && changed > 0:
		return v.colorize(yellow, Count(changed, "step")+" would change; nothing was changed") + end
	case check:
		return v.colorize(green, "nothing would change") + end
	case changed > 0:
		return strings.TrimSuffix(v.colorize(green, "done")+": "+Count(changed, "step")+" changed"+end+"\n"+v.Next, "\n")
	}
	return v.colorize(green, "done: nothing to change") + end
}

// severityOf ranks a host for the order of the recap.
func severityOf(c runner.Counts) int {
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
