package value

import (
	"bytes"
	"encoding/json"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// FromJSON parses JSON and preserves the order of keys. Its strings are never treated as templates.
func FromJSON(text []byte) (*yaml.Node, error) {
	return yamlnode.ParseJSON(text, func(n *yaml.Node, _ int) error {
		n.Style &^= yaml.TaggedStyle // typed nodes have their type by the tag alone
		if IsTemplate(n) {
			n.Tag = TagUnsafe
		}
		return nil
	})
}

// JSON encodes a typed node and preserves the order of keys.
func JSON(n *yaml.Node) []byte { return appendJSON(nil, n) }

func appendJSON(text []byte, n *yaml.Node) []byte {
	switch {
	case IsNull(n):
		return append(text, "null"...)
	case n.Kind == yaml.SequenceNode:
		text = append(text, '[')
		for _, item := range n.Content {
			text = append(appendJSON(text, item), ',')
		}
		return append(bytes.TrimSuffix(text, []byte(",")), ']')
	case n.Kind == yaml.MappingNode:
		text = append(text, '{')
		for key, value := range Pairs(n) {
			text = append(appendJSON(append(appendQuoted(text, key.Value), ':'), value), ',')
		}
		return append(bytes.TrimSuffix(text, []byte(",")), '}')
	case n.Tag == TagTime:
		return appendQuoted(text, strings.Replace(n.Value, " ", "T", 1))
	case !IsText(n) && json.Valid([]byte(n.Value)):
		return append(text, n.Value...)
	}
	return appendQuoted(text, n.Value)
}

func appendQuoted(text []byte, plain string) []byte {
	var quoted bytes.Buffer
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(plain) // encoding a string cannot fail
	return append(text, bytes.TrimSpace(quoted.Bytes())...)
}

// Data is a typed node that is sent as JSON. Its strings are never treated as templates, regardless of the sender.
type Data struct{ Node *yaml.Node }

// MarshalJSON implements json.Marshaler.
func (d Data) MarshalJSON() ([]byte, error) { return JSON(d.Node), nil }

// UnmarshalJSON implements json.Unmarshaler.
func (d *Data) UnmarshalJSON(text []byte) (err error) {
	d.Node, err = FromJSON(text)
	return err
}
