package syntax

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// aKey is a line with a key, withoutColon one of words without a colon that a
// space follows, and joinedKey the begin of one that lacks only the space.
var (
	aKey         = regexp.MustCompile(`^ *(?:- +)*[\w.-]+:(?:\s|$)`)
	withoutColon = regexp.MustCompile(`^ *(?:- +)*[\w.-]+(?::/?[^\s:/][^:#]*|(?: +[^:#]*)?)(?:\s#.*)?$`)
	joinedKey    = regexp.MustCompile(`^[\w.-]+:`)
)

// lines is a text whose lines are named by the bytes at which they begin.
type lines []byte

// line returns the rest of a line from a place on.
func (t lines) line(at int) string {
	line, _, _ := bytes.Cut(t[min(at, len(t)):], []byte("\n"))
	return string(line)
}

// before returns the beginning of the line that has the byte before a place.
func (t lines) before(at int) int {
	return bytes.LastIndexByte(t[:max(at-1, 0)], '\n') + 1
}

// written returns the first line from a place on that is neither empty nor a
// comment.
func (t lines) written(from int) int {
	for at := from; at < len(t); at += len(t.line(at)) + 1 {
		if !isBlank(t.line(at)) {
			return at
		}
	}
	return from
}

// above returns the line above another one, without empty ones and comments.
func (t lines) above(at int) (line int, ok bool) {
	for at > 0 {
		if at = t.before(at); !isBlank(t.line(at)) {
			return at, true
		}
	}
	return 0, false
}

func isBlank(line string) bool {
	line = strings.TrimSpace(line)
	return line == "" || line[0] == '#'
}

// strayTab finds a tab in a line that is empty otherwise, or has only a comment.
func (m *mistake) strayTab() (at int, what string) {
	line := m.line(m.from)
	tab := strings.IndexByte(line[:Indent(line)], '\t')
	if tab < 0 || !isBlank(line) {
		return 0, ""
	}
	return m.from + tab, "a tab, which YAML allows neither in an empty line nor before a comment: delete it"
}

// keyless finds a line that was meant as a key: it was read as a text, which
// goes on in the line below up to its colon.
func (m *mistake) keyless() (at int, what string) {
	lines := 0 // above, that may be the one
	switch {
	case strings.Contains(m.message, "mapping values are not allowed"):
		lines = 1
	case strings.Contains(m.message, "did not find expected key"):
		lines = 2 // yaml.v3 takes the first of them, with the second, for a key
	case !strings.Contains(m.message, "could not find expected ':'"):
		return 0, ""
	}
	at, ok := m.written(m.from), true
	if at+len(m.line(at)) >= m.to || !withoutColon.MatchString(m.line(at)) {
		for at = m.from; ok; lines-- {
			if at, ok = m.above(at); !ok || lines == 0 {
				return 0, ""
			}
			if withoutColon.MatchString(m.line(at)) {
				break
			}
		}
	}
	at += len(listItem.FindString(m.line(at)))
	if joined := joinedKey.FindString(m.line(at)); joined != "" {
		return at + len(joined) - 1, "a space is missing after this colon"
	}
	return at, missingColon
}

// tooDeep finds a key that is indented deeper than the line above it, although
// that one has a value and so nothing below it.
func (m *mistake) tooDeep() (at int, what string) {
	from := m.written(m.from)
	above, ok := m.above(from)
	line := m.line(from)
	if !ok || !strings.Contains(m.message, "mapping values are not allowed") || !aKey.MatchString(line) ||
		Indent(line) <= len(listItem.FindString(m.line(above))) {
		return 0, ""
	}
	return from + Indent(line), "this line is indented deeper than the one above it, which has a value: " +
		"begin both in the same column"
}

// askew finds the line beside which another one was meant to stand: the two
// begin one column apart.
func (m *mistake) askew() (at int, what string) {
	from := m.written(m.from)
	column := Indent(m.line(from))
	if !strings.Contains(m.message, "did not find expected key") {
		return 0, ""
	}
	for line, ok := m.above(from); ok; line, ok = m.above(line) {
		switch other := len(listItem.FindString(m.line(line))); {
		case other == column+1 || other == column-1:
			return from + column, fmt.Sprintf("this line begins in column %d, and line %d in column %d: begin both in the same column",
				column+1, bytes.Count(m.lines[:line], []byte("\n"))+1, other+1)
		case other < column:
			return 0, ""
		}
	}
	return 0, ""
}

// Indent returns how many blanks and tabs a line begins with.
func Indent(line string) int { return len(line) - len(strings.TrimLeft(line, " \t")) }
