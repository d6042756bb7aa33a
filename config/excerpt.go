package config

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/config/internal/syntax"
)

// Pos is a place in a file; lines and columns count from 1. Without a line it
// is the whole file. Without a file it is nowhere, which is where flags are.
type Pos struct {
	File         string
	Line, Column int

	source *source
	secret bool // the value there must not be shown
}

// String returns file:line:column, as far as they are known.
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

// IsZero reports whether the place is nowhere.
func (p Pos) IsZero() bool { return p.File == "" && p.Line == 0 }

// mostTold is how many problems are printed: with their excerpts, about two screens.
const mostTold = 20

// Error lists all problems of the input.
type Error struct{ Problems []Problem }

func (e *Error) Error() string {
	var texts []string
	for _, problem := range e.Problems[:min(len(e.Problems), mostTold)] {
		texts = append(texts, problem.Text())
	}
	if more := len(e.Problems) - mostTold; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more, which are shown once these are solved", more))
	}
	return strings.Join(texts, "\n")
}

// Text returns the problem's line, the line of the file that it is about, and a
// caret below its column. Problems are printed and logged, so everything in
// that line that is or may be secret is hidden.
func (p Problem) Text() string {
	text := p.String()
	line, column, ok := p.Pos.excerpt()
	if !ok {
		return text
	}
	line, column = window(line, column)
	line = strings.ReplaceAll(Printable(line), "\t", " ")
	number := fmt.Sprintf("%5d", p.Pos.Line)
	text += fmt.Sprintf("\n%s | %s", number, line)
	if column > 0 {
		text += fmt.Sprintf("\n%s | %s^", strings.Repeat(" ", len(number)), strings.Repeat(" ", column-1))
	}
	return text
}

// excerpt returns the line of a place, without secrets, and the column in it.
func (p Pos) excerpt() (line string, column int, ok bool) {
	if p.source == nil || p.source.closed || p.source.vaulted || p.Line == 0 {
		return "", 0, false
	}
	line, ok = p.source.line(p.Line)
	if !ok || strings.TrimSpace(line) == "" {
		return "", 0, false
	}
	from := p.source.secretsOf(p.Line)
	if p.secret {
		from = append(from, p.Column)
	}
	if p.source.continues(p.Line) {
		from = append(from, syntax.Indent(line)+1)
	}
	shown, column := conceal(line, p.Column, from)
	if p.Column == 0 {
		column = 0
	}
	return shown, column, true
}

// window returns the part of a long line around a column.
func window(line string, column int) (string, int) {
	const before, most = 60, 120
	runes := []rune(line)
	if len(runes) <= most {
		return line, min(column, len(runes)+1)
	}
	from := max(0, column-1-before)
	to := min(len(runes), from+most)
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
