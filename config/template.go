package config

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"
)

// tagDerived marks a secret that a template makes of others. Its text is a place in Files.derived.
const tagDerived = "!derived"

// whyNot begins the comment of a template that could not be rendered.
const whyNot = "not rendered: "

// IsTemplate reports whether a text in a section is rendered: it has {{ and }}, or {% and %}, and is not !unsafe.
// Passwords and settings may contain other braces.
func IsTemplate(n *yaml.Node) bool {
	has := func(opens, closes string) bool {
		return strings.Contains(n.Value, opens) && strings.Contains(n.Value, closes)
	}
	return n.Kind == yaml.ScalarNode && (has("{{", "}}") || has("{%", "%}")) && n.ShortTag() == "!!str"
}

// MarkUnrendered notes why a template has no value. Decode reports that where it needs the value.
func MarkUnrendered(template *yaml.Node, why string) { template.FootComment = whyNot + why }

// Unrendered returns what MarkUnrendered has noted, or "".
func Unrendered(n *yaml.Node) string {
	if why, marked := strings.CutPrefix(n.FootComment, whyNot); marked {
		return why
	}
	return ""
}

// MarkRendered notes the template that a value was made of. Decode puts it back where a field takes nodes as
// they are written.
func MarkRendered(made, template *yaml.Node) { made.Alias = template }

// restore changes the nodes themselves, since they are what is sent to the host.
func (f *Files) restore(n *yaml.Node) {
	if template := n.Alias; template != nil && n.Kind != yaml.AliasNode {
		*n = *template
		f.Adopt(n, template)
	}
	for _, child := range n.Content {
		f.restore(child)
	}
}

// Derive returns the source of a secret that is computed when it is first needed.
func (f *Files) Derive(compute func(context.Context) (string, error)) *yaml.Node {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.derived = append(f.derived, compute)
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: tagDerived, Value: strconv.Itoa(len(f.derived) - 1)}
}

var errNotDerived = errors.New("an unknown tag: write quotes around a text that begins with an exclamation mark")

func (f *Files) fetchDerived(ctx context.Context, n *yaml.Node) (string, error) {
	f.mu.Lock()
	derived := f.derived
	f.mu.Unlock()
	at, err := strconv.ParseUint(n.Value, 10, 31)
	if err != nil {
		return "", errNotDerived
	}
	if int(at) >= len(derived) {
		return "", errNotDerived
	}
	text, err := derived[at](ctx)
	if err != nil {
		return "", err
	}
	return checked(f.Pos(n), "the result of the template", text)
}
