package escape

import (
	"strconv"
	"strings"
	"unicode"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// typedInYAML11 matches what yaml.v3 may leave unquoted although YAML 1.1, which Patroni and Ansible read, gives it a
// type: the value and merge keys, and numbers and dates that are out of range or lack digits.
var typedInYAML11 = regexp.MustCompile(`^(=|<<` +
	`|[-+]?(0b[01_]+|0x[0-9a-fA-F_]+|[0-9][0-9_]*|([0-9][0-9_]*\.[0-9_]*|\.[0-9_]+)([eE][-+][0-9]+)?)` +
	`|\d{4}-\d\d?-\d\d?(([Tt]|[ \t]+)\d\d?:.*)?)$`)

// YAML returns a document whose strings are read back unchanged, as YAML 1.1 and as YAML 1.2. It is in block
// style, whatever the tags of a struct ask for.
func YAML(value any) ([]byte, error) {
	node, err := YAMLNode(value)
	if err != nil {
		return nil, err
	}
	return yaml.Marshal(node)
}

// YAMLNode is like YAML, for a part of a document.
func YAMLNode(value any) (*yaml.Node, error) {
	// In flow style, yaml.v3 writes no block scalars, of which it cannot read all.
	wrapper := struct {
		Values []any `yaml:"values,flow"`
	}{[]any{value}}
	var document yaml.Node
	if err := document.Encode(wrapper); err != nil {
		return nil, err
	}
	node := document.Content[1].Content[0]
	chooseStyles(node)
	return node, nil
}

// chooseStyles changes flow style to block style, and quotes the strings that the encoder would not.
func chooseStyles(n *yaml.Node) {
	n.Style &= yaml.DoubleQuotedStyle
	isHidden := func(c rune) bool { return !unicode.IsPrint(c) }
	isString := n.Tag == "!!str" || n.Tag == "!!merge"
	if isString && (typedInYAML11.MatchString(n.Value) || strings.ContainsFunc(n.Value, isHidden)) {
		n.Tag, n.Style = "!!str", yaml.DoubleQuotedStyle
	}
	for _, child := range n.Content {
		chooseStyles(child)
	}
}

// plainScalar matches a word, a path, or an IP address or network.
var plainScalar = regexp.MustCompile(`^(?:(?:[\w/]|~/)[\w./-]*|[0-9a-f][0-9a-f:]*(?:/\d+)?)$`)

// YAMLScalar returns a string of UTF-8 as a key or a value for a line of YAML, also inside braces.
func YAMLScalar(value string) string {
	if plainScalar.MatchString(value) {
		if text, err := YAML(value); err == nil && string(text) == value+"\n" {
			return value
		}
	}
	return strconv.Quote(value)
}
