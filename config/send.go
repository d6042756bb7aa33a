package config

import (
	"bytes"
	"context"
	"fmt"

	"gopkg.in/yaml.v3"
)

// Resolve returns a copy of a node in which the values of !env, !file and
// the other sources stand as scalars tagged !secret. Paths are relative to the file that
// they are written in. Each source is asked once in the life of f. The error is
// an *Error with everything that failed; path is the key path of the node.
func (f *Files) Resolve(ctx context.Context, n *yaml.Node, path string) (*yaml.Node, error) {
	return f.resolveAll(ctx, n, path, func(*yaml.Node) bool { return true })
}

// ResolveTexts is Resolve without the secrets: a host learns that they are set, and not what they
// are. A Text is no secret, and was read when it was decoded.
func (f *Files) ResolveTexts(ctx context.Context, n *yaml.Node, path string) (*yaml.Node, error) {
	return f.resolveAll(ctx, n, path, f.asked)
}

// choice reports whether a source is asked for its value.
type choice func(n *yaml.Node) bool

func (f *Files) resolveAll(ctx context.Context, n *yaml.Node, path string, asks choice) (*yaml.Node, error) {
	var problems Problems
	result := f.resolve(ctx, n, path, asks, &problems)
	if err := problems.Err(); err != nil {
		return nil, err
	}
	return result, nil
}

// resolveSource returns what stands in the place of a source.
func (f *Files) resolveSource(ctx context.Context, n *yaml.Node, path string, asks choice, p *Problems) *yaml.Node {
	made := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!env", Value: "UNKNOWN"} // hosts do not ask sources
	if asks(n) {
		value, err := f.ask(ctx, n)
		if err != nil {
			p.Add(f.Pos(n), path, "%v", err)
			return n
		}
		made = &yaml.Node{Kind: yaml.ScalarNode, Tag: tagSecret, Value: value, Style: yaml.DoubleQuotedStyle}
	}
	f.Adopt(made, n)
	return made
}

// resolve copies only nodes with a source below them.
func (f *Files) resolve(ctx context.Context, n *yaml.Node, path string, asks choice, p *Problems) *yaml.Node {
	if n == nil {
		return nil
	}
	if isSource(n) {
		return f.resolveSource(ctx, n, path, asks, p)
	}
	result := n
	for i, child := range n.Content {
		var at string
		switch {
		case n.Kind == yaml.SequenceNode:
			at = fmt.Sprintf("%s[%d]", path, i)
		case i%2 == 0:
			continue
		default:
			at = JoinPath(path, n.Content[i-1].Value)
		}
		made := f.resolve(ctx, child, at, asks, p)
		if made == child {
			continue
		}
		if result == n {
			copied := *n
			copied.Content = append([]*yaml.Node(nil), n.Content...)
			result = &copied
			f.Adopt(result, n)
		}
		result.Content[i] = made
	}
	return result
}

// Encode returns a node as YAML text, which DecodeText reads on the host. Tags
// such as !secret stay; comments and anchors do not.
func Encode(n *yaml.Node) (string, error) {
	if n == nil {
		return "{}\n", nil
	}
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := encoder.Encode(portable(n)); err != nil {
		return "", err
	}
	if err := encoder.Close(); err != nil {
		return "", err
	}
	return text.String(), nil
}

// portable copies a node to be sent. Texts are quoted, so that no reader takes
// them for something else.
func portable(n *yaml.Node) *yaml.Node {
	made := &yaml.Node{Kind: n.Kind, Tag: n.Tag, Value: n.Value}
	if n.Kind == yaml.ScalarNode {
		switch n.ShortTag() {
		case "!!null", "!!bool", "!!int", "!!float":
		case "!!str", "!!timestamp", "!!merge", "!unsafe", "!":
			made.Tag, made.Style = "!!str", yaml.DoubleQuotedStyle
		default:
			made.Style = yaml.DoubleQuotedStyle
		}
		return made
	}
	if len(n.Content) == 0 {
		made.Style = yaml.FlowStyle
	}
	for _, child := range n.Content {
		made.Content = append(made.Content, portable(child))
	}
	return made
}
