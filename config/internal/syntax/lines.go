package syntax

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/textpos"
)

// keyLine matches a line with a key. withoutColon matches a line of words that has no ": ". joinedKey matches a key
// whose colon may lack the following space.
var (
	keyLine      = regexp.MustCompile(`^ *(?:- +)*[\w.-]+:(?:\s|$)`)
	withoutColon = regexp.MustCompile(`^ *(?:- +)*[\w.-]+(?::/?[^\s:/][^:#]*|(?: +[^:#]*)?)(?:\s#.*)?$`)
	joinedKey    = regexp.MustCompile(`^[\w.-]+:`)
)

// lines is a text whose lines are addressed by byte offset.
type lines []byte

// lineFrom returns the rest of the line from an offset.
func (t lines) lineFrom(at int) string {
	line, _, _ := bytes.Cut(t[min(at, len(t)):], []byte("\n"))
	return string(line)
}

// startBefore returns the start of the line that contains the byte at offset at-1.
func (t lines) startBefore(at int) int {
	return bytes.LastIndexByte(t[:max(at-1, 0)], '\n') + 1
}

// nextNonBlank returns the offset of the first line, starting at from, that is neither empty nor a comment.
func (t lines) nextNonBlank(from int) int {
	for at := from; at < len(t); at += len(t.lineFrom(at)) + 1 {
		if !isBlank(t.lineFrom(at)) {
			return at
		}
	}
	return from
}

// prevNonBlank returns the offset of the previous line that is neither empty nor a comment.
func (t lines) prevNonBlank(at int) (line int, ok bool) {
	for at > 0 {
		if at = t.startBefore(at); !isBlank(t.lineFrom(at)) {
			return at, true
		}
	}
	return 0, false
}

func isBlank(line string) bool {
	line = strings.TrimSpace(line)
	return line == "" || line[0] == '#'
}

// strayTab finds a tab in an otherwise empty line, or before a comment.
func (m *mistake) strayTab() (at int, what string) {
	line := m.lineFrom(m.from)
	tab := strings.IndexByte(line[:textpos.Indent(line)], '\t')
	if tab < 0 || !isBlank(line) {
		return 0, ""
	}
	return m.from + tab, "a tab, which YAML allows neither in an empty line nor before a comment: delete it"
}

// findMissingColon finds a line that was meant as a key but has no colon. The parser reads it as a scalar that
// continues up to the colon on the next line.
func (m *mistake) findMissingColon() (at int, what string) {
	lines := 0 // how many lines above may hold the mistake
	switch {
	case strings.Contains(m.message, "mapping values are not allowed"):
		lines = 1
	case strings.Contains(m.message, "did not find expected key"):
		lines = 2 // yaml.v3 reads both lines together as one key
	case !strings.Contains(m.message, "could not find expected ':'"):
		return 0, ""
	}
	at, ok := m.nextNonBlank(m.from), true
	if at+len(m.lineFrom(at)) >= m.to || !withoutColon.MatchString(m.lineFrom(at)) {
		for at = m.from; ok; lines-- {
			if at, ok = m.prevNonBlank(at); !ok || lines == 0 {
				return 0, ""
			}
			if withoutColon.MatchString(m.lineFrom(at)) {
				break
			}
		}
	}
	at += len(listItem.FindString(m.lineFrom(at)))
	if joined := joinedKey.FindString(m.lineFrom(at)); joined != "" {
		return at + len(joined) - 1, "a space is missing after this colon"
	}
	return at, missingColon
}

// tooDeep finds a key that is indented as a child of the previous line, although that line already has a value.
func (m *mistake) tooDeep() (at int, what string) {
	from := m.nextNonBlank(m.from)
	above, ok := m.prevNonBlank(from)
	line := m.lineFrom(from)
	if !ok || !strings.Contains(m.message, "mapping values are not allowed") || !keyLine.MatchString(line) ||
		textpos.Indent(line) <= len(listItem.FindString(m.lineFrom(above))) {
		return 0, ""
	}
	return from + textpos.Indent(line),
		"this line is indented deeper than the one above it, which already has a value: begin " +
			"both in the same column"
}

// findMisaligned finds a line whose indentation is off by one column from that of an earlier line.
func (m *mistake) findMisaligned() (at int, what string) {
	from := m.nextNonBlank(m.from)
	column := textpos.Indent(m.lineFrom(from))
	if !strings.Contains(m.message, "did not find expected key") {
		return 0, ""
	}
	for line, ok := m.prevNonBlank(from); ok; line, ok = m.prevNonBlank(line) {
		switch other := len(listItem.FindString(m.lineFrom(line))); {
		case other == column+1 || other == column-1:
			return from + column, fmt.Sprintf("this line begins in column %d, but line %d begins in column %d: "+
				"indent both lines equally",
				column+1, bytes.Count(m.lines[:line], []byte("\n"))+1, other+1)
		case other < column:
			return 0, ""
		}
	}
	return 0, ""
}
