package value

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// ErrNotUTF8 is the error for text that would be changed, because its target takes only UTF-8.
var ErrNotUTF8 = errors.New("the text has bytes that are not UTF-8: convert it, for example with iconv, or use " +
	"b64encode")

// IsUTF8 reports whether all strings in a node, which may be nil, are valid UTF-8. JSON replaces the bytes of others.
func IsUTF8(n *yaml.Node) bool {
	return n == nil || utf8.ValidString(n.Value) && !slices.ContainsFunc(n.Content, isNotUTF8)
}

func isNotUTF8(n *yaml.Node) bool { return !IsUTF8(n) }

// bytesMark begins a string that Exact has encoded in base64.
const bytesMark = "\x00base64:"

// Exact is like Data, but keeps bytes that are not UTF-8. Only another Exact can read its JSON.
type Exact struct{ Node *yaml.Node }

// MarshalJSON implements json.Marshaler.
func (e Exact) MarshalJSON() ([]byte, error) { return JSON(encodeBytes(e.Node)), nil }

// encodeBytes returns n itself if it has no string to encode.
func encodeBytes(n *yaml.Node) *yaml.Node {
	if n == nil {
		return nil
	}
	if !utf8.ValidString(n.Value) || strings.HasPrefix(n.Value, bytesMark) {
		return Text(bytesMark + base64.StdEncoding.EncodeToString([]byte(n.Value)))
	}
	encoded := n
	for at, child := range n.Content {
		if made := encodeBytes(child); made != child {
			if encoded == n {
				encoded = &yaml.Node{Kind: n.Kind, Tag: n.Tag, Content: slices.Clone(n.Content)}
			}
			encoded.Content[at] = made
		}
	}
	return encoded
}

// UnmarshalJSON implements json.Unmarshaler.
func (e *Exact) UnmarshalJSON(text []byte) (err error) {
	if e.Node, err = FromJSON(text); err != nil {
		return err
	}
	Walk(e.Node, func(n *yaml.Node) {
		if encoded, is := strings.CutPrefix(n.Value, bytesMark); is && err == nil {
			var decoded []byte
			decoded, err = base64.StdEncoding.DecodeString(encoded)
			*n = *Text(string(decoded))
		}
	})
	return err
}
