// Package value represents the values of Ansible variables as YAML nodes. A typed node has one of the tags below and a
// canonical value, such as true, false or a decimal number.
package value

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/lists"
)

// The tags of typed nodes.
const (
	TagNull   = "!!null"
	TagBool   = "!!bool"
	TagInt    = "!!int"
	TagFloat  = "!!float"
	TagText   = "!!str"
	TagUnsafe = "!unsafe" // a string that is never rendered
	TagList   = "!!seq"
	TagMap    = "!!map"
	TagTime   = "!!timestamp" // Python's datetime or date; the value is its str()
)

func scalarNode(tag, text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: tag, Value: text}
}

// Null returns a null node (Python's None).
func Null() *yaml.Node { return scalarNode(TagNull, "null") }

// Bool returns a boolean node.
func Bool(yes bool) *yaml.Node { return scalarNode(TagBool, strconv.FormatBool(yes)) }

// Int returns an integer node.
func Int(number int) *yaml.Node { return scalarNode(TagInt, strconv.Itoa(number)) }

// Text returns a string node that is never interpreted as a number or a template.
func Text(text string) *yaml.Node {
	n := Written(text)
	if IsTemplate(n) {
		n.Tag = TagUnsafe
	}
	return n
}

// Written returns a node for a string written by the user, which may be a template.
func Written(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: TagText, Value: text, Style: yaml.DoubleQuotedStyle}
}

// List returns a list node.
func List(items ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.SequenceNode, Tag: TagList, Content: items}
}

// Texts returns a list of string nodes.
func Texts(texts []string) *yaml.Node {
	return List(lists.Map(texts, Text)...)
}

// IsTemplate reports whether a node is a string that Ansible would render.
func IsTemplate(n *yaml.Node) bool {
	return n != nil && n.Kind == yaml.ScalarNode && n.ShortTag() == TagText &&
		(strings.Contains(n.Value, "{{") || strings.Contains(n.Value, "{%") || strings.Contains(n.Value, "{#"))
}

// IsText reports whether a typed node is a string.
func IsText(n *yaml.Node) bool { return n != nil && (n.Tag == TagText || n.Tag == TagUnsafe) }

// IsDate reports whether a typed node is a date without a time.
func IsDate(n *yaml.Node) bool { return n.Tag == TagTime && len(n.Value) == len(time.DateOnly) }

// IsNull reports whether a typed node is nil or null.
func IsNull(n *yaml.Node) bool { return n == nil || n.Tag == TagNull }

// Boolean parses a value the way Ansible parses a boolean parameter.
func Boolean(n *yaml.Node) (yes, ok bool) {
	switch strings.ToLower(strings.TrimSpace(n.Value)) {
	case "true", "yes", "on", "y", "t", "1", "1.0":
		return true, true
	case "false", "no", "off", "n", "f", "0", "0.0":
		return false, true
	}
	return false, false
}

// Typed returns a copy of a parsed YAML node whose scalars have the types that Ansible would give them. Nodes with
// other tags, such as secret references, are unchanged. If copied is set, it is called with each copy and its original.
func Typed(n *yaml.Node, copied func(typed, from *yaml.Node)) *yaml.Node {
	tag := n.ShortTag()
	if !strings.HasPrefix(tag, "!!") && tag != TagUnsafe && tag != "!" {
		return n
	}
	var typed *yaml.Node
	switch {
	case n.Kind == yaml.SequenceNode:
		typed = List()
	case n.Kind == yaml.MappingNode:
		typed = Map()
	case tag == TagUnsafe:
		typed = Text(n.Value)
	default:
		typed = typedScalar(n)
	}
	for _, child := range n.Content {
		typed.Content = append(typed.Content, Typed(child, copied))
	}
	if tag == TagUnsafe {
		Walk(typed, func(n *yaml.Node) {
			if IsTemplate(n) {
				n.Tag = TagUnsafe
			}
		})
	}
	typed.Line, typed.Column = n.Line, n.Column
	if copied != nil {
		copied(typed, n)
	}
	return typed
}

func typedScalar(n *yaml.Node) *yaml.Node {
	switch read := YAML11(n).(type) {
	case bool:
		return Bool(read)
	case json.Number:
		return numberNode(read)
	case string:
		if n.Style == 0 && time11.MatchString(n.Value) {
			return scalarNode(TagTime, strings.Replace(read, "T", " ", 1))
		}
		if _, err := time.Parse(time.DateOnly, read); err == nil && n.Style == 0 {
			return scalarNode(TagTime, read)
		}
		return Written(read)
	}
	return Null()
}

func numberNode(text json.Number) *yaml.Node {
	if strings.ContainsAny(string(text), ".eE") {
		return scalarNode(TagFloat, string(text))
	}
	return scalarNode(TagInt, string(text))
}

// Walk visits a node and all its descendants.
func Walk(n *yaml.Node, visit func(*yaml.Node)) {
	if n == nil {
		return
	}
	visit(n)
	for _, child := range n.Content {
		Walk(child, visit)
	}
}

// AsList returns the items of a list. As in Ansible, any other value counts as a list of one.
func AsList(n *yaml.Node) []*yaml.Node {
	switch {
	case n == nil:
		return nil
	case n.Kind == yaml.SequenceNode:
		return n.Content
	}
	return []*yaml.Node{n}
}
