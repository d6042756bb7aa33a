// Package value has the values of Ansible's variables as YAML nodes. A typed node has one of the tags below, and
// its text in one form: true or false, a decimal number.
package value

import (
	"encoding/json"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"
)

// The tags of typed nodes.
const (
	TagNull   = "!!null"
	TagBool   = "!!bool"
	TagInt    = "!!int"
	TagFloat  = "!!float"
	TagText   = "!!str"
	TagUnsafe = "!unsafe" // a text that is never rendered
	TagList   = "!!seq"
	TagMap    = "!!map"
)

func scalar(tag, text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: tag, Value: text}
}

// Null returns none.
func Null() *yaml.Node { return scalar(TagNull, "null") }

// Bool returns true or false.
func Bool(yes bool) *yaml.Node { return scalar(TagBool, strconv.FormatBool(yes)) }

// Int returns a number.
func Int(number int) *yaml.Node { return scalar(TagInt, strconv.Itoa(number)) }

// Text returns a text that nothing takes for a number or a template.
func Text(text string) *yaml.Node {
	n := Written(text)
	if IsTemplate(n) {
		n.Tag = TagUnsafe
	}
	return n
}

// Written returns a text of the user's, which may be a template.
func Written(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: TagText, Value: text, Style: yaml.DoubleQuotedStyle}
}

// List returns a list.
func List(items ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.SequenceNode, Tag: TagList, Content: items}
}

// Texts returns a list of texts.
func Texts(texts []string) *yaml.Node {
	list := List()
	for _, text := range texts {
		list.Content = append(list.Content, Text(text))
	}
	return list
}

// IsTemplate reports whether a node is a text that Ansible renders.
func IsTemplate(n *yaml.Node) bool {
	return n != nil && n.Kind == yaml.ScalarNode && n.ShortTag() == TagText &&
		(strings.Contains(n.Value, "{{") || strings.Contains(n.Value, "{%") || strings.Contains(n.Value, "{#"))
}

// IsText reports whether a typed node is a text.
func IsText(n *yaml.Node) bool { return n != nil && (n.Tag == TagText || n.Tag == TagUnsafe) }

// IsNull reports whether a typed node is missing or none.
func IsNull(n *yaml.Node) bool { return n == nil || n.Tag == TagNull }

// Boolean reads a value as Ansible reads a parameter that is true or false.
func Boolean(n *yaml.Node) (yes, ok bool) {
	switch strings.ToLower(strings.TrimSpace(n.Value)) {
	case "true", "yes", "on", "y", "t", "1", "1.0":
		return true, true
	case "false", "no", "off", "n", "f", "0", "0.0":
		return false, true
	}
	return false, false
}

// Typed returns a copy of a node of a file, with the types that Ansible gives its scalars. Nodes with other
// tags, such as the sources of secrets, stay as they are. copied, if set, sees each copy and its original.
func Typed(n *yaml.Node, copied func(made, from *yaml.Node)) *yaml.Node {
	tag := n.ShortTag()
	if !strings.HasPrefix(tag, "!!") && tag != TagUnsafe && tag != "!" {
		return n
	}
	var made *yaml.Node
	switch {
	case n.Kind == yaml.SequenceNode:
		made = List()
	case n.Kind == yaml.MappingNode:
		made = Map()
	case tag == TagUnsafe:
		made = Text(n.Value)
	default:
		made = typedScalar(n)
	}
	for _, child := range n.Content {
		made.Content = append(made.Content, Typed(child, copied))
	}
	if tag == TagUnsafe {
		Walk(made, func(n *yaml.Node) {
			if IsTemplate(n) {
				n.Tag = TagUnsafe
			}
		})
	}
	made.Line, made.Column = n.Line, n.Column
	if copied != nil {
		copied(made, n)
	}
	return made
}

func typedScalar(n *yaml.Node) *yaml.Node {
	switch read := YAML11(n).(type) {
	case bool:
		return Bool(read)
	case json.Number:
		return number(read)
	case string:
		return Written(read)
	}
	return Null()
}

func number(text json.Number) *yaml.Node {
	if strings.ContainsAny(string(text), ".eE") {
		return scalar(TagFloat, string(text))
	}
	return scalar(TagInt, string(text))
}

// Walk visits a node and all below it.
func Walk(n *yaml.Node, visit func(*yaml.Node)) {
	if n == nil {
		return
	}
	visit(n)
	for _, child := range n.Content {
		Walk(child, visit)
	}
}
