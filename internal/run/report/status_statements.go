package report

import (
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
)

// statementLine is a statement as a line of JSON.
type statementLine struct {
	Event   string `json:"event"`
	Host    string `json:"host"`
	Cluster string `json:"cluster"`
	observed.Statement
}

func (s *statusView) listStatements(cluster string) (lines []statementLine) {
	for _, e := range s.inOrder(s.records) {
		if statement, is := record.Parse[observed.Statement](e); is && s.clusterFor(e) == cluster {
			lines = append(lines, statementLine{"statement", e.Host, cluster, statement})
		}
	}
	return lines
}

// formatStatements returns a paragraph for a cluster's running statements, and one for its costliest.
func (s *statusView) formatStatements(cluster string) (text string) {
	var running, costliest string
	for _, line := range s.listStatements(cluster) {
		if line.Running != nil {
			running += s.formatStatement(line, describeRunning(*line.Running))
		} else if line.Total != nil {
			costliest += s.formatStatement(line, describeTotal(*line.Total))
		}
	}
	if running != "" {
		text += "\n  " + s.view.colorize(dim, "longest running statements") + "\n" + running
	}
	if costliest != "" {
		text += "\n  " + s.view.colorize(dim, "costliest statements") + "\n" + costliest
	}
	return text
}

func (s *statusView) formatStatement(line statementLine, figures string) string {
	// An ORM's query begins with a long list of columns. Its end has the tables and conditions.
	const head, tail = 80, 160
	query := cleanLine(line.Query)
	if runes := []rune(query); len(runes) > head+tail {
		query = string(runes[:head]) + " [...] " + string(runes[len(runes)-tail:])
	}
	indent := displayWidth(line.Host) + 4
	width := s.view.columnsLeft(indent)
	rows := append(wrapText(cleanLine(line.User+"@"+line.Database+": "+figures), width), wrapText(query, width)...)
	return "  " + line.Host + "  " + strings.Join(rows, "\n"+strings.Repeat(" ", indent)) + "\n"
}

func describeRunning(r observed.RunningStatement) string {
	text := fmt.Sprintf("%s, PID %d", formatStatementTime(r.Seconds), r.PID)
	if r.Application != "" {
		text += " (" + r.Application + ")"
	}
	if r.WaitEvent != "" {
		text += ", waits for " + r.WaitEvent
	}
	return text
}

func describeTotal(t observed.StatementTotal) string {
	text := fmt.Sprintf("%s (%.0f %%) in ", formatStatementTime(t.Seconds), t.Percent)
	if t.Calls <= 1 {
		return text + "1 call"
	}
	return text + fmt.Sprintf("%d calls, %s each", t.Calls, formatStatementTime(t.Seconds/float64(t.Calls)))
}

func formatStatementTime(seconds float64) string {
	switch {
	case seconds < 0.01:
		return fmt.Sprintf("%.2f ms", seconds*1000)
	case seconds < 1:
		return fmt.Sprintf("%.0f ms", seconds*1000)
	case seconds < 60:
		return fmt.Sprintf("%.1f s", seconds)
	}
	return duration.Rounded(time.Duration(seconds * float64(time.Second)))
}
