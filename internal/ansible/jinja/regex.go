package jinja

import (
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/pyregexp"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// In an inventory, a replacement may write a group reference with a doubled backslash.
var doubledBackslash = regexp.MustCompile(`\\+(\d|g<)`)

// compilePattern takes the flags from the arguments at the two indexes.
func (c *call) compilePattern(source string, ignoreCase, multiline int) *pyregexp.Regexp {
	flags := pyregexp.Flags{IgnoreCase: c.boolArg(ignoreCase, false), Multiline: c.boolArg(multiline, false)}
	re := must(pyregexp.Compile(source, flags))
	re.Deadline = c.deadline
	return re
}

func regexReplace(c *call) string {
	re, with := c.compilePattern(Str(c.requiredArg(0)), 2, 3), c.stringArg(1, "")
	if c.inventory {
		with = doubledBackslash.ReplaceAllString(with, `\$1`)
	}
	if !must(re.Matches(c.input())) {
		return c.input()
	}
	result, _, err := re.Replace(c.input(), must(re.ParseReplacement(with)), c.intArg(4, 0), maxBytes)
	return must(result, err)
}

func regexSearch(c *call) *yaml.Node {
	source, wanted := Str(c.requiredArg(0)), c.args[1:]
	c.args = nil
	c.bindArgs([]string{"ignorecase", "multiline"})
	re := c.compilePattern(source, 0, 1)
	m := must(re.Search(c.input()))
	if m == nil {
		return value.Null()
	}
	groups := mapNodes(wanted, func(v *yaml.Node) *yaml.Node {
		group := must(re.ParseReference(v.Value))
		from, _ := m.Span(group)
		return ifElse(from < 0, value.Null(), stringNode(m.Group(group)))
	})
	return ifElse(len(wanted) == 0, stringNode(m.Group(0)), groups)
}

func regexFindAll(c *call) *yaml.Node {
	re, found := c.compilePattern(Str(c.requiredArg(0)), 2, 1), value.List()
	for m, err := range re.FindAll(c.input()) {
		failOnError(err)
		c.chargeBytes(itemBytes * 16)
		groups := tupleNode()
		for group := min(1, len(re.Names)-1); group < len(re.Names); group++ {
			groups.Content = append(groups.Content, stringNode(m.Group(group)))
		}
		found.Content = append(found.Content, ifElse(len(groups.Content) > 1, groups, groups.Content[0]))
	}
	return found
}

func regexTest(c *call) bool {
	how, source := c.stringArg(3, c.name), Str(c.requiredArg(0))
	m := must(c.compilePattern(ifElse(how == "fullmatch", "(?:"+source+`)\Z`, source), 1, 2).Search(c.input()))
	if m == nil {
		return false
	}
	from, _ := m.Span(0)
	return from == 0 || !strings.HasSuffix(how, "match")
}
