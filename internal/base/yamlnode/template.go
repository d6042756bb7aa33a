package yamlnode

import (
	"strings"

	"gopkg.in/yaml.v3"
)

// unrenderedPrefix starts the comment on a template that could not be rendered.
const unrenderedPrefix = "not rendered: "

// IsTemplate reports whether a string is a Jinja template: it contains "{{ ... }}" or "{% ... %}" and is not tagged
// !unsafe. Other braces do not count, because passwords and settings may contain them.
func IsTemplate(n *yaml.Node) bool {
	has := func(opens, closes string) bool {
		return strings.Contains(n.Value, opens) && strings.Contains(n.Value, closes)
	}
	return n.Kind == yaml.ScalarNode && (has("{{", "}}") || has("{%", "%}")) && n.ShortTag() == "!!str"
}

// MarkUnrendered records why a template could not be rendered. Decode reports this if it needs the value.
func MarkUnrendered(template *yaml.Node, why string) { template.FootComment = unrenderedPrefix + why }

// Unrendered returns the reason recorded by MarkUnrendered, or "".
func Unrendered(n *yaml.Node) string {
	if why, marked := strings.CutPrefix(n.FootComment, unrenderedPrefix); marked {
		return why
	}
	return ""
}

// MarkRendered records the template that a value was rendered from. For fields of type yaml.Node, Decode restores the
// template in place of the value.
func MarkRendered(made, template *yaml.Node) { made.Alias = template }
