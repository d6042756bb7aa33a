package yamlnode

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"
)

// MaxDepth limits the nesting of lists and mappings. No sensible inventory comes near it.
const MaxDepth = 100

// ErrTooDeep means that JSON is nested beyond MaxDepth.
var ErrTooDeep = errors.New("the data is nested too deeply")

// ParseJSON parses JSON and preserves the order of keys. It calls visit with each new node and its byte offset, in the
// order of the text. An error of visit ends the parsing.
func ParseJSON(text []byte, visit func(n *yaml.Node, offset int) error) (*yaml.Node, error) {
	p := jsonParser{text: text, decoder: json.NewDecoder(bytes.NewReader(text)), visit: visit}
	p.decoder.UseNumber()
	n, err := p.parseValue(0)
	if err != nil {
		return nil, err
	}
	if _, err := p.decoder.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("unexpected data after the JSON value")
	}
	return n, nil
}

type jsonParser struct {
	text    []byte
	decoder *json.Decoder
	visit   func(n *yaml.Node, offset int) error
}

func (p jsonParser) parseValue(depth int) (*yaml.Node, error) {
	rest := bytes.TrimLeft(p.text[p.decoder.InputOffset():], " \t\r\n,:")
	token, err := p.decoder.Token()
	if err != nil {
		return nil, err
	}
	n := newJSONNode(token)
	if err := p.visit(n, len(p.text)-len(rest)); err != nil {
		return nil, err
	}
	if n.Kind == yaml.ScalarNode {
		return n, nil
	}
	if depth > MaxDepth {
		return nil, ErrTooDeep
	}
	for p.decoder.More() {
		child, err := p.parseValue(depth + 1)
		if err != nil {
			return nil, err
		}
		n.Content = append(n.Content, child)
	}
	_, err = p.decoder.Token()
	return n, err
}

func newJSONNode(token json.Token) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"}
	switch token := token.(type) {
	case bool:
		n.Tag, n.Value = "!!bool", strconv.FormatBool(token)
	case string:
		n.Tag, n.Value, n.Style = "!!str", token, yaml.DoubleQuotedStyle
	case json.Number:
		n.Tag, n.Value = "!!int", string(token)
		if strings.ContainsAny(n.Value, ".eE") {
			n.Tag = "!!float"
		}
		if strings.ContainsAny(n.Value, "eE") { // without its tag, 1e-05 is a string in YAML 1.1
			n.Style = yaml.TaggedStyle
		}
	case json.Delim:
		n.Kind, n.Tag, n.Value = yaml.SequenceNode, "!!seq", ""
		if token == '{' {
			n.Kind, n.Tag = yaml.MappingNode, "!!map"
		}
	}
	return n
}

// RestoreTags converts Ansible's JSON forms of !unsafe and !vault values below n to tagged nodes.
func RestoreTags(n *yaml.Node) {
	for _, form := range [][2]string{{"__ansible_unsafe", "!unsafe"}, {"__ansible_vault", "!vault"}} {
		if _, text := Get(n, form[0]); text != nil && text.Tag == "!!str" {
			*n = *text
			n.Tag = form[1]
		}
	}
	for _, child := range n.Content {
		RestoreTags(child)
	}
}
