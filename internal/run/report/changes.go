package report

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/runner"
)

// Longer keys and values do not widen their column.
const (
	maxKeyWidth    = 44
	maxValuesWidth = 24
)

// formatChanges collects the changed keys of a cluster, and returns them with the last:
//
//	CHANGES since revision 14 (2027-01-02 09:12:40 UTC, admin@ops1, commit 3f2a91c)
//	  postgres.parameters.max_connections  200 -> 150   restarts db1, db2, db3
//	  postgres.parameters.work_mem         4MB -> 16MB
func (v *view) formatChanges(e runner.Event) string {
	if v.keys = append(v.keys, e.Change); e.Number < e.Of {
		return ""
	}
	keyWidth, valuesWidth := 0, 0
	for _, c := range v.keys {
		key, values := revision.Describe(c)
		keyWidth = max(keyWidth, min(displayWidth(key), maxKeyWidth))
		if displayWidth(values) <= maxValuesWidth {
			valuesWidth = max(valuesWidth, displayWidth(values))
		}
	}
	text := v.flushLines() + "\n" + v.colorize(bold, "CHANGES") + " " + cleanLine(e.Why) + "\n"
	for _, c := range v.keys {
		key, values := revision.Describe(c)
		text += v.formatChange("  "+padRight(key, keyWidth)+"  "+padRight(values, valuesWidth), c.Costs)
	}
	v.keys, v.gap = nil, "\n"
	return text
}

// formatChange puts a single cost beside its key if there is room, and other costs below it.
func (v *view) formatChange(line string, costs []runner.Cost) string {
	const maxWidth = 120
	colorOf := func(cost runner.Cost) color {
		if cost.Kind == runner.CostRestart {
			return yellow
		}
		return bright
	}
	if len(costs) == 1 && displayWidth(line+"  "+costs[0].Text) <= min(maxWidth, v.columnsLeft(0)) {
		return line + "  " + v.colorize(colorOf(costs[0]), costs[0].Text) + "\n"
	}
	text := strings.TrimRight(line, " ") + "\n"
	for _, cost := range costs {
		text += v.colorize(colorOf(cost), strings.TrimSuffix(v.indentText(cost.Text, "      "), "\n")) + "\n"
	}
	return text
}

// cleanChange cleans what comes from a host: the old values and the costs.
func cleanChange(c runner.KeyChange) runner.KeyChange {
	c.Key, c.Old, c.New, c.Costs = cleanLine(c.Key), cleanLine(c.Old), cleanLine(c.New), slices.Clone(c.Costs)
	for i, cost := range c.Costs {
		c.Costs[i].Key, c.Costs[i].Text = cleanLine(cost.Key), cleanLine(cost.Text)
	}
	return c
}
