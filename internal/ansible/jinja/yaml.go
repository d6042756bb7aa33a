package jinja

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

var (
	needsQuotes = regexp.MustCompile(`^(?:[-?:](?: |$)|---|\.\.\.|[ #,\[\]{}&*!|>'"%@` + "`" +
		`]|(?:=|<<|\d{4}-\d\d-\d\d|[-+]?\.(?i:inf|nan))$)|: | #|[ :]$|\n`)
	needsEscapes = regexp.MustCompile(`[\x00-\x09\x0b-\x1f\x7f]| \n|\n `)
	scalarPart   = regexp.MustCompile(`\n+| +|[^\n ]+`)
)

// yamlWriter lays out YAML as libyaml does, which the library for Go does not.
type yamlWriter struct {
	strings.Builder
	step, width, column int
	sorted              bool
	flow                *yaml.Node // default_flow_style; none is for collections of scalars
	fresh               bool       // the line has only indentation and dashes
}

func toYAML(c *call) string {
	nice := c.name == "to_nice_yaml"
	w := &yamlWriter{step: c.int(0, pick(nice, 4, 2)), width: c.int(1, 80), sorted: c.flag(2, true), fresh: true}
	w.step, w.flow = pick(w.step < 2 || w.step > 9, 2, w.step), c.or(3, pick(nice, value.Bool(false), value.Null()))
	if c.flag(4, false) {
		w.word("---", false)
	}
	w.node(c.in, -1, false, false)
	return w.String() + "\n"
}

func (w *yamlWriter) word(s string, spaced bool) {
	if spaced && w.column > 0 && !strings.ContainsAny(w.String()[w.Len()-1:], " [{") {
		s = " " + s
	}
	w.WriteString(s)
	fits(w.Len())
	w.column, w.fresh = w.column+utf8.RuneCountInString(s), false
}

func (w *yamlWriter) indent(to int) {
	if !w.fresh || w.column > to {
		w.WriteString("\n")
		w.column = 0
	}
	w.word(strings.Repeat(" ", to-w.column), false)
	w.fresh = true
}

// node writes a value in a collection that is indented by outer, -1 at the top.
func (w *yamlWriter) node(v *yaml.Node, outer int, inFlow, inMap bool) {
	inner := max(outer, 0) + w.step
	if v.Kind == yaml.ScalarNode {
		w.scalar(v, inner, inFlow)
		return
	}
	if value.IsMap(v) && w.sorted {
		v = byKey(v)
	}
	scalars := every(v.Content, func(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode })
	if inFlow || len(v.Content) == 0 || pick(value.IsNull(w.flow), scalars, Truth(w.flow)) {
		w.inFlow(v, inner)
		return
	}
	inner = pick(outer < 0, 0, pick(isList(v) && inMap, outer, inner))
	for _, entry := range pick(isList(v), v.Content, pairs(v)) {
		if w.indent(inner); isList(v) {
			w.word("-", false)
			w.fresh = true
		}
		w.entry(v, entry, inner, false)
	}
}

func (w *yamlWriter) inFlow(v *yaml.Node, indent int) {
	w.word(pick(isList(v), "[", "{"), true)
	for at, entry := range pick(isList(v), v.Content, pairs(v)) {
		if w.word(pick(at > 0, ",", ""), false); w.column > w.width {
			w.indent(indent)
		}
		w.entry(v, entry, indent, true)
	}
	w.word(pick(isList(v), "]", "}"), false)
}

func (w *yamlWriter) entry(of, entry *yaml.Node, indent int, inFlow bool) {
	if value.IsMap(of) {
		w.scalar(entry.Content[0], -1, inFlow)
		w.word(":", false)
		entry = entry.Content[1]
	}
	w.node(entry, indent, inFlow, value.IsMap(of))
}

// scalar folds long lines, unless indent is -1, as for a key.
func (w *yamlWriter) scalar(v *yaml.Node, indent int, inFlow bool) {
	s := yamlScalar(v, inFlow, indent < 0)
	w.word("", true)
	for _, part := range scalarPart.FindAllString(s, -1) {
		switch {
		case part[0] == '\n':
			w.word(part, false)
			w.indent(indent)
		case part == " " && w.column > w.width && indent >= 0 && s[0] != '"':
			w.indent(indent)
		default:
			w.word(part, false)
		}
	}
}

func yamlScalar(v *yaml.Node, inFlow, isKey bool) string {
	s := v.Value
	switch {
	case !value.IsText(v):
		return s
	case needsEscapes.MatchString(s), isKey && strings.Contains(s, "\n"):
		return strconv.Quote(s)
	case needsQuotes.MatchString(s), inFlow && strings.ContainsAny(s, ",?[]{}:"),
		value.YAML11(&yaml.Node{Value: s}) != s:
		return "'" + strings.ReplaceAll(s, "'", "''") + "'"
	}
	return s
}
