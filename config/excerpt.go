package config

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/base/textpos"
	"github.com/pgrun/pgrun/modules/quote"
)

// Pos is a position in a file. Lines and columns start at 1. A Pos without a line refers to the whole file. The zero
// Pos is used for problems with flags.
type Pos struct {
	File         string
	Line, Column int

	source *source
	secret bool // the value at this position must not be shown
}

// String returns file:line:column, omitting the unknown parts.
func (p Pos) String() string {
	text := p.File
	for _, n := range []int{p.Line, p.Column} {
		if n == 0 {
			break
		}
		text += ":" + strconv.Itoa(n)
	}
	return text
}

// IsZero reports whether the position has neither a file nor a line.
func (p Pos) IsZero() bool { return p.File == "" && p.Line == 0 }

// maxShownProblems is how many problems are printed. With their excerpts they fill about two screens.
const maxShownProblems = 20

// Error lists all problems of the input.
type Error struct{ Problems []Problem }

func (e *Error) Error() string {
	texts, others := describeAbsent(e.Problems)
	for _, problem := range others[:min(len(others), maxShownProblems)] {
		texts = append(texts, problem.Text())
	}
	if more := len(others) - maxShownProblems; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more, which are shown once these are solved", more))
	}
	return strings.Join(texts, "\n")
}

// Count returns the number of problems, with all secrets of a missing directory as one.
func (e *Error) Count() int {
	texts, others := describeAbsent(e.Problems)
	return len(texts) + len(others)
}

// Text returns the problem's message, the source line, and a caret under the column. It hides anything in that line
// that may be secret, because problems are printed and logged.
func (p Problem) Text() string {
	text := p.String()
	line, column, ok := p.Pos.sourceExcerpt()
	if !ok {
		return text
	}
	line, column = cropLine(line, column)
	line = strings.ReplaceAll(quote.Printable(line), "\t", " ")
	number := fmt.Sprintf("%5d", p.Pos.Line)
	text += fmt.Sprintf("\n%s | %s", number, line)
	if column > 0 {
		text += fmt.Sprintf("\n%s | %s^", strings.Repeat(" ", len(number)), strings.Repeat(" ", column-1))
	}
	return text
}

// sourceExcerpt returns the source line at the position with secrets hidden, and the adjusted column.
func (p Pos) sourceExcerpt() (line string, column int, ok bool) {
	if p.source == nil || p.source.closed || p.source.vaulted || p.Line == 0 {
		return "", 0, false
	}
	line, ok = p.source.lineText(p.Line)
	if !ok || strings.TrimSpace(line) == "" {
		return "", 0, false
	}
	from := p.source.secretsOf(p.Line)
	if p.secret {
		from = append(from, p.Column)
	}
	if redact.ContinuesSecret(p.source.lineText, p.Line) {
		from = append(from, textpos.Indent(line)+1)
	}
	shown, column := redact.Line(line, p.Column, from)
	if p.Column == 0 {
		column = 0
	}
	return shown, column, true
}

// cropLine returns the part of a long line around a column.
func cropLine(line string, column int) (string, int) {
	const before, limit = 60, 120
	runes := []rune(line)
	if len(runes) <= limit {
		return line, min(column, len(runes)+1)
	}
	from := max(0, column-1-before)
	to := min(len(runes), from+limit)
	from = max(0, min(from, to-1))
	column = min(column, len(runes)+1) - from
	cut := string(runes[from:to])
	if from > 0 {
		cut, column = "…"+cut, column+1
	}
	if to < len(runes) {
		cut += "…"
	}
	return cut, column
}
