package jinja

import (
	"iter"
	"strconv"
	"strings"

	"github.com/dlclark/regexp2"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

var (
	patternPart = regexp.MustCompile(`(?s)\\.|\[\^?\]?(?:\\.|[^\]])*\]|\(\?P<\w+>|\(\?P=\w+\)|\(\??`)
	reference   = regexp.MustCompile(`(?s)\\(?:(\d\d?)|g<(\w+)>|.)`)
	// An inventory's replacements may double the backslash of a group.
	doubled = regexp.MustCompile(`\\+(\d|g<)`)
)

// pattern is a regular expression of Python.
type pattern struct {
	*regexp2.Regexp
	run    *run
	groups int
	names  map[string]int
}

func (c *call) pattern(source string, ignoreCase, multiline bool) pattern {
	p := pattern{run: c.run, names: map[string]int{}}
	// The library would number the groups with names after those without.
	source = patternPart.ReplaceAllStringFunc(source, func(part string) string {
		switch {
		case part == "(" || strings.HasPrefix(part, "(?P<"):
			p.groups++
			p.names[strings.TrimSuffix(strings.TrimPrefix(part, "(?P<"), ">")] = p.groups
			return "("
		case strings.HasPrefix(part, "(?P="):
			return `(?:\` + strconv.Itoa(p.names[part[4:len(part)-1]]) + ")"
		}
		return strings.NewReplacer(`\\`, `\\`, `\Z`, `\z`, `\_`, "_").Replace(part)
	})
	var err error
	p.Regexp, err = regexp2.Compile(source, pick[regexp2.RegexOptions](ignoreCase, regexp2.IgnoreCase, 0)|
		pick[regexp2.RegexOptions](multiline, regexp2.Multiline, 0))
	if err != nil {
		fail("%s", strings.Replace(err.Error(), "not enough )'s", "missing closing )", 1))
	}
	p.MatchTimeout = longest
	return p
}

func (p pattern) matches(s string) iter.Seq[*regexp2.Match] {
	return func(yield func(*regexp2.Match) bool) {
		m, err := p.FindStringMatch(s)
		for ; m != nil && yield(m); m, err = p.FindNextMatch(m) {
			p.run.spend(itemBytes * 16)
		}
		// The library's message has the text, which may be a secret.
		need(err == nil, "the regular expression takes more than %s: make it simpler", longest)
	}
}

// group returns what \1 or \g<name> stands for; none if the group took no part.
func (p pattern) group(m *regexp2.Match, written string) *yaml.Node {
	part := reference.FindStringSubmatch(written)
	need(part != nil, `%q names no group: write \1 or \g<name>`, written)
	at, err := strconv.Atoi(part[1] + part[2])
	if err != nil {
		at = pick(p.names[part[2]] > 0, p.names[part[2]], -1)
	}
	need(at >= 0 && at <= p.groups, "the regular expression has no group %s", written)
	g := m.GroupByNumber(at)
	return pick(len(g.Captures) == 0, value.Null(), text(g.String()))
}

func regexReplace(c *call) string {
	p, with := c.pattern(Str(c.arg(0)), c.flag(2, false), c.flag(3, false)), c.str(1, "")
	if c.inventory {
		with = doubled.ReplaceAllString(with, `\$1`)
	}
	var made strings.Builder
	all, from, left := []rune(c.text()), 0, c.int(4, 0)
	for m := range p.matches(c.text()) {
		made.WriteString(string(all[from:m.Index]))
		size := made.Len()
		made.WriteString(reference.ReplaceAllStringFunc(with, func(written string) string {
			if !strings.ContainsAny(written[1:2], "g0123456789") {
				return unescape(written)
			}
			g := p.group(m, written)
			size += len(g.Value)
			fits(size)
			return pick(value.IsNull(g), "", g.Value)
		}))
		fits(made.Len())
		from = m.Index + m.Length
		if left--; left == 0 {
			break
		}
	}
	return made.String() + string(all[from:])
}

func regexSearch(c *call) *yaml.Node {
	source, wanted := Str(c.arg(0)), c.args[1:]
	c.args = nil
	c.bind([]string{"ignorecase", "multiline"})
	p := c.pattern(source, c.flag(0, false), c.flag(1, false))
	for m := range p.matches(c.text()) {
		groups := each(wanted, func(v *yaml.Node) *yaml.Node { return p.group(m, v.Value) })
		return pick(len(wanted) == 0, text(m.String()), groups)
	}
	return value.Null()
}

func regexFindAll(c *call) *yaml.Node {
	p, found := c.pattern(Str(c.arg(0)), c.flag(2, false), c.flag(1, false)), value.List()
	for m := range p.matches(c.text()) {
		groups := tuple()
		for _, g := range m.Groups()[min(1, p.groups):] {
			groups.Content = append(groups.Content, text(g.String()))
		}
		found.Content = append(found.Content, pick(p.groups > 1, groups, groups.Content[0]))
	}
	return found
}

func regexTest(c *call) bool {
	need(value.IsText(c.in), "the test %s takes a text, not %s: use | string", c.name, typeName(c.in))
	how := c.str(3, c.name)
	p := c.pattern(Str(c.arg(0)), c.flag(1, false), c.flag(2, false))
	if how == "fullmatch" {
		p = c.pattern("(?:"+Str(c.arg(0))+`)\Z`, c.flag(1, false), c.flag(2, false))
	}
	for m := range p.matches(c.text()) {
		return m.Index == 0 || !strings.HasSuffix(how, "match")
	}
	return false
}
