package taskload

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

var (
	embedded = regexp.MustCompile(`(?s)\{\{(.*?)\}\}`)
	// literal matches a quoted string (templates in it may contain quotes), or a template outside of quotes.
	literal = regexp.MustCompile(`(?s)\{\{.*?\}\}|'(?:\{\{.*?\}\}|[^'\\]|\\.)*'|"(?:\{\{.*?\}\}|[^"\\]|\\.)*"`)
)

// parseConditions parses a bare expression or a list of them.
func (l *Library) parseConditions(n *yaml.Node) []*yaml.Node {
	list := slices.DeleteFunc(slices.Clone(tasks.Listed(n)), func(n *yaml.Node) bool { return value.IsNull(n) })
	for _, condition := range list {
		switch {
		case condition.Kind != yaml.ScalarNode:
			l.addProblem(condition, "a condition must be a string: quote it if it contains a colon or braces")
		case !value.IsText(condition):
		case !inlineTemplates(condition):
			l.addProblem(condition, "a condition is already an expression: write it without {{ }}, as in n == 4")
		default:
			l.checkTemplate(condition, variables.ExpressionForm(condition))
		}
	}
	return list
}

// inlineTemplates rewrites a condition such as '{{ a }}' == b to use string concatenation. Ansible renders such a
// condition and evaluates the result, so a variable's value can run as code. The rewrite prevents that. ok is true if
// every template is inside quotes, or if the whole condition is one template.
func inlineTemplates(condition *yaml.Node) (ok bool) {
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
