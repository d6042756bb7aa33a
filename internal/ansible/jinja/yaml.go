package jinja

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

var (
	needsQuotes = regexp.MustCompile(`^(?:[-?:](?: |$)|---|\.\.\.|[ #,\[\]{}&*!|>'"%@` + "`" +
		`]|(?:=|<<|\d{4}-\d\d-\d\d|[-+]?\.(?i:inf|nan))$)|: | #|[ :]$|\n`)
	needsEscapes = regexp.MustCompile(`[\x00-\x09\x0b-\x1f\x7f]| \n|\n `)
	scalarPart   = regexp.MustCompile(`\n+| +|[^\n ]+`)
)

// yamlWriter formats YAML as libyaml does. The Go YAML library formats it differently.
type yamlWriter struct {
	strings.Builder
	step, width, column int
	sorted              bool
	flow                *yaml.Node // default_flow_style; None means flow style only for collections of scalars
	fresh               bool       // the line has only indentation and dashes
}

func toYAML(c *call) string {
	c.rejectOmit()
	nice := c.name == "to_nice_yaml"
	w := &yamlWriter{step: c.intArg(0, ifElse(nice, 4, 2)), width: c.intArg(1, 80), sorted: c.boolArg(2, true),
		fresh: true}
	w.step, w.flow = ifElse(w.step < 2 || w.step > 9, 2, w.step), c.argOr(3, ifElse(nice, value.Bool(false), value.Null()))
	if c.boolArg(4, false) {
		w.writeWord("---", false)
	}
	w.writeNode(c.in, -1, false, false)
	return w.String() + "\n"
}

func (w *yamlWriter) writeWord(s string, spaced bool) {
	if spaced && w.column > 0 && !strings.ContainsAny(w.String()[w.Len()-1:], " [{") {
		s = " " + s
	}
	w.WriteString(s)
	checkSize(w.Len())
	w.column, w.fresh = w.column+utf8.RuneCountInString(s), false
}

func (w *yamlWriter) writeIndent(to int) {
	if !w.fresh || w.column > to {
		w.WriteString("\n")
		w.column = 0
	}
	w.writeWord(strings.Repeat(" ", to-w.column), false)
	w.fresh = true
}

// writeNode writes a value. outer is the indentation of the enclosing collection, or -1 at the top level.
func (w *yamlWriter) writeNode(v *yaml.Node, outer int, inFlow, inMap bool) {
	inner := max(outer, 0) + w.step
	if v.Kind == yaml.ScalarNode {
		w.writeScalar(v, inner, inFlow)
		return
	}
	if value.IsMap(v) && w.sorted {
		v = sortByKey(v)
	}
	scalars := allMatch(v.Content, func(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode })
	if inFlow || len(v.Content) == 0 || ifElse(value.IsNull(w.flow), scalars, Truth(w.flow)) {
		w.writeFlow(v, inner)
		return
	}
	inner = ifElse(outer < 0, 0, ifElse(isList(v) && inMap, outer, inner))
	for _, entry := range ifElse(isList(v), v.Content, pairsOf(v)) {
		if w.writeIndent(inner); isList(v) {
			w.writeWord("-", false)
			w.fresh = true
		}
		w.writeEntry(v, entry, inner, false)
	}
}

func (w *yamlWriter) writeFlow(v *yaml.Node, indent int) {
	w.writeWord(ifElse(isList(v), "[", "{"), true)
	for at, entry := range ifElse(isList(v), v.Content, pairsOf(v)) {
		if w.writeWord(ifElse(at > 0, ",", ""), false); w.column > w.width {
			w.writeIndent(indent)
		}
		w.writeEntry(v, entry, indent, true)
	}
	w.writeWord(ifElse(isList(v), "]", "}"), false)
}

func (w *yamlWriter) writeEntry(of, entry *yaml.Node, indent int, inFlow bool) {
	if value.IsMap(of) {
		w.writeScalar(entry.Content[0], -1, inFlow)
		w.writeWord(":", false)
		entry = entry.Content[1]
	}
	w.writeNode(entry, indent, inFlow, value.IsMap(of))
}

// writeScalar writes a scalar and folds long lines. An indent of -1, used for mapping keys, disables folding.
func (w *yamlWriter) writeScalar(v *yaml.Node, indent int, inFlow bool) {
	s := yamlScalar(v, inFlow, indent < 0)
	w.writeWord("", true)
	parts := scalarPart.FindAllString(s, -1)
	for at, part := range parts {
		atEdge := len(parts) > 2 && s != v.Value && (at == 1 && len(parts[0]) == 1 ||
			at == len(parts)-2 && len(parts[at+1]) == 1)
		switch {
		case part[0] == '\n':
			w.writeWord(part, false)
			w.writeIndent(indent)
		case part[0] != ' ', w.column <= w.width, indent < 0, atEdge:
			w.writeWord(part, false)
		case part == " ":
			w.writeIndent(indent)
		case s[0] == '"':
			w.writeIndent(indent)
			w.writeWord(`\`+part[1:], false)
		default:
			w.writeWord(part, false)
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
