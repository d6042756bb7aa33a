package hostlog

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
)

// prefixPattern reads a session's fields from a line of the format stderr.
type prefixPattern struct {
	pattern *regexp.Regexp
	escapes []byte // the letter of each group
}

// compilePrefix takes the value of log_line_prefix.
func compilePrefix(prefix string) (p prefixPattern) {
	pattern, rest := "^", strings.ToValidUTF8(prefix, "\uFFFD")
	for {
		literal, escape, _ := strings.Cut(rest, "%")
		pattern += regexp.QuoteMeta(literal)
		if rest = strings.TrimLeft(escape, "-0123456789"); rest == "" {
			break
		}
		group := "(.*?)"
		switch rest[0] {
		case 'm', 't', 's':
			group = `(\S+ \S+ [\w+-]+)`
		case 'e':
			group = "([0-9A-Z]{5})"
		case 'q':
			group = "()"
		}
		if rest != escape { // padding
			group = " *" + group + " *"
		}
		pattern, p.escapes, rest = pattern+group, append(p.escapes, rest[0]), strings.ToValidUTF8(rest[1:], "")
	}
	p.pattern, _ = regexp.Compile(pattern + `\pL+:  `) // nil leaves the fields of messages empty
	return p
}

func (p prefixPattern) fillMessage(m *Message, line string) {
	if p.pattern == nil || m.Severity == "LOG" { // most lines are, and nothing needs their fields
		return
	}
	found := p.pattern.FindStringSubmatch(line)
	for i := 1; i < len(found); i++ {
		switch value := found[i]; p.escapes[i-1] {
		case 'u':
			m.User = value
		case 'd':
			m.Database = value
		case 'h', 'r':
			m.Client = value
		case 'e':
			m.State = stateOf(value)
		case 'p':
			m.PID, _ = strconv.Atoi(value)
		}
	}
}

// addPart takes a further line of a message in the format stderr.
func (m *Message) addPart(line string) {
	switch name, text, _ := strings.Cut(line, ": "); {
	case name == "DETAIL":
		m.Detail = cmp.Or(m.Detail, text)
	case name == "HINT":
		m.Hint = cmp.Or(m.Hint, text)
	case name == "STATEMENT":
		m.Statement = cmp.Or(m.Statement, text)
	case name == "CONTEXT", strings.Contains(text, "PL/pgSQL"):
		m.Context = cmp.Or(m.Context, text)
	}
}
