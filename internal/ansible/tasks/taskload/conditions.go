package taskload

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

var (
	embedded = regexp.MustCompile(`(?s)\{\{(.*?)\}\}`)
	// literal is a text in quotes, whose templates may have quotes of their own; or a template outside of any.
	literal = regexp.MustCompile(`(?s)\{\{.*?\}\}|'(?:\{\{.*?\}\}|[^'\\]|\\.)*'|"(?:\{\{.*?\}\}|[^"\\]|\\.)*"`)
)

// conditions reads an expression without braces, or a list of them.
func (l *Library) conditions(n *yaml.Node) []*yaml.Node {
	list := slices.DeleteFunc(slices.Clone(tasks.Listed(n)), func(n *yaml.Node) bool { return value.IsNull(n) })
	for _, condition := range list {
		switch {
		case condition.Kind != yaml.ScalarNode:
			l.problem(condition, "a condition is a text: write quotes around one with a colon or braces in it")
		case !value.IsText(condition):
		case !spliced(condition):
			l.problem(condition, "a condition is an expression already: write it without {{ }}, as in n == 4")
		default:
			l.check(condition, variables.ExpressionForm(condition))
		}
	}
	return list
}

// spliced rewrites '{{ a }}' == b, which Ansible renders before it evaluates it, as an expression that keeps the
// value a text. It reports false for a template outside of quotes, unless that is the whole condition.
func spliced(condition *yaml.Node) (ok bool) {
	text := strings.TrimSpace(condition.Value)
	if condition.Tag == value.TagUnsafe || strings.HasPrefix(text, "{%") || embedded.FindString(text) == text {
		return true
	}
	ok = true
	condition.Value = literal.ReplaceAllStringFunc(text, func(part string) string {
		quote := part[:1]
		if ok = ok && quote != "{"; !embedded.MatchString(part) {
			return part
		}
		return "(" + embedded.ReplaceAllString(part, quote+" ~ (${1}) ~ "+quote) + ")"
	})
	return ok
}
