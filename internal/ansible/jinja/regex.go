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
	// In an inventory, a replacement may write a group reference with a doubled backslash.
	doubledBackslash = regexp.MustCompile(`\\+(\d|g<)`)
)

// pattern is a Python regular expression.
type pattern struct {
	*regexp2.Regexp
	run    *run
	groups int
	names  map[string]int
}

func (c *call) compilePattern(source string, ignoreCase, multiline bool) pattern {
	p := pattern{run: c.run, names: map[string]int{}}
	// regexp2 would number named groups after unnamed ones, so the names are removed and tracked here.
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
	p.Regexp, err = regexp2.Compile(source, ifElse[regexp2.RegexOptions](ignoreCase, regexp2.IgnoreCase, 0)|
		ifElse[regexp2.RegexOptions](multiline, regexp2.Multiline, 0))
	if err != nil {
		failWith("%s", strings.Replace(err.Error(), "not enough )'s", "missing closing )", 1))
	}
	p.MatchTimeout = renderTimeout
	return p
}

func (p pattern) allMatches(s string) iter.Seq[*regexp2.Match] {
	return func(yield func(*regexp2.Match) bool) {
		m, err := p.FindStringMatch(s)
		for ; m != nil && yield(m); m, err = p.FindNextMatch(m) {
			p.run.chargeBytes(itemBytes * 16)
		}
		// regexp2's error message includes the input, which may be a secret.
		failUnless(err == nil, "the regular expression takes more than %s: make it simpler", renderTimeout)
	}
}

// groupValue returns the group that \1 or \g<name> refers to, or None if the group did not match.
func (p pattern) groupValue(m *regexp2.Match, written string) *yaml.Node {
	part := reference.FindStringSubmatch(written)
	failUnless(part != nil, `%q is not a group reference: use \1 or \g<name>`, written)
	at, err := strconv.Atoi(part[1] + part[2])
	if err != nil {
		at = ifElse(p.names[part[2]] > 0, p.names[part[2]], -1)
	}
	failUnless(at >= 0 && at <= p.groups, "the regular expression has no group %s", written)
	g := m.GroupByNumber(at)
	return ifElse(len(g.Captures) == 0, value.Null(), stringNode(g.String()))
}

func regexReplace(c *call) string {
	p, with := c.compilePattern(Str(c.requiredArg(0)), c.boolArg(2, false), c.boolArg(3, false)), c.stringArg(1, "")
	if c.inventory {
		with = doubledBackslash.ReplaceAllString(with, `\$1`)
	}
	var result strings.Builder
	all, from, left := []rune(c.input()), 0, c.intArg(4, 0)
	for m := range p.allMatches(c.input()) {
		result.WriteString(string(all[from:m.Index]))
		size := result.Len()
		result.WriteString(reference.ReplaceAllStringFunc(with, func(written string) string {
			if !strings.ContainsAny(written[1:2], "g0123456789") {
				return decodeEscapes(written)
			}
			g := p.groupValue(m, written)
			size += len(g.Value)
			checkSize(size)
			return ifElse(value.IsNull(g), "", g.Value)
		}))
		checkSize(result.Len())
		from = m.Index + m.Length
		if left--; left == 0 {
			break
		}
	}
	return result.String() + string(all[from:])
}

func regexSearch(c *call) *yaml.Node {
	source, wanted := Str(c.requiredArg(0)), c.args[1:]
	c.args = nil
	c.bindArgs([]string{"ignorecase", "multiline"})
	p := c.compilePattern(source, c.boolArg(0, false), c.boolArg(1, false))
	for m := range p.allMatches(c.input()) {
		groups := mapNodes(wanted, func(v *yaml.Node) *yaml.Node { return p.groupValue(m, v.Value) })
		return ifElse(len(wanted) == 0, stringNode(m.String()), groups)
	}
	return value.Null()
}

func regexFindAll(c *call) *yaml.Node {
	p, found := c.compilePattern(Str(c.requiredArg(0)), c.boolArg(2, false), c.boolArg(1, false)), value.List()
	for m := range p.allMatches(c.input()) {
		groups := tupleNode()
		for _, g := range m.Groups()[min(1, p.groups):] {
			groups.Content = append(groups.Content, stringNode(g.String()))
		}
		found.Content = append(found.Content, ifElse(p.groups > 1, groups, groups.Content[0]))
	}
	return found
}

func regexTest(c *call) bool {
	failUnless(value.IsText(c.in), "the test %s requires a string, not %s: use | string", c.name, typeName(c.in))
	how := c.stringArg(3, c.name)
	p := c.compilePattern(Str(c.requiredArg(0)), c.boolArg(1, false), c.boolArg(2, false))
	if how == "fullmatch" {
		p = c.compilePattern("(?:"+Str(c.requiredArg(0))+`)\Z`, c.boolArg(1, false), c.boolArg(2, false))
	}
	for m := range p.allMatches(c.input()) {
		return m.Index == 0 || !strings.HasSuffix(how, "match")
	}
	return false
}
