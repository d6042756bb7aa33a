package config

import (
	"bytes"
	"context"
	"fmt"

	"gopkg.in/yaml.v3"
)

// Resolve returns a copy of a node in which secret sources such as !env and !file are replaced by their values, tagged
// !secret. A relative file name is resolved against the directory of its YAML file. f fetches each source at most once.
// The error is an *Error that lists all failures. The path argument is the key path of the node.
func (f *Files) Resolve(ctx context.Context, n *yaml.Node, path string) (*yaml.Node, error) {
	return f.resolveAll(ctx, n, path, func(*yaml.Node) bool { return true })
}

// ResolveTexts is like Resolve but fetches no secrets, so the host learns only which secrets are set. Values of type
// Text are included, because Decode has already read them.
func (f *Files) ResolveTexts(ctx context.Context, n *yaml.Node, path string) (*yaml.Node, error) {
	return f.resolveAll(ctx, n, path, f.wasFetched)
}

// fetchFilter reports whether to fetch the value of a source.
type fetchFilter func(n *yaml.Node) bool

func (f *Files) resolveAll(ctx context.Context, n *yaml.Node, path string, shouldFetch fetchFilter) (*yaml.Node,
	error) {
	var problems Problems
	result := f.resolveNode(ctx, n, path, shouldFetch, &problems)
	if err := problems.Err(); err != nil {
		return nil, err
	}
	return result, nil
}

// resolveSource returns the node that replaces a secret source such as !env NAME.
func (f *Files) resolveSource(ctx context.Context, n *yaml.Node, path string, shouldFetch fetchFilter,
	p *Problems) *yaml.Node {
	made := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!env", Value: "UNKNOWN"} // a placeholder; hosts never fetch sources
	if shouldFetch(n) {
		value, err := f.fetchOnce(ctx, n)
		if err != nil {
			p.Add(f.Pos(n), path, "%v", err)
			return n
		}
		made = &yaml.Node{Kind: yaml.ScalarNode, Tag: tagSecret, Value: value, Style: yaml.DoubleQuotedStyle}
	}
	f.Adopt(made, n)
	return made
}

// resolveNode replaces the secret sources below n. Subtrees without a secret source are shared, not copied.
func (f *Files) resolveNode(ctx context.Context, n *yaml.Node, path string, shouldFetch fetchFilter,
	p *Problems) *yaml.Node {
	if n == nil {
		return nil
	}
	if isSource(n) {
		return f.resolveSource(ctx, n, path, shouldFetch, p)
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
		made := f.resolveNode(ctx, child, at, shouldFetch, p)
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

// Encode returns a node as YAML text, which DecodeText reads on the host. It keeps tags such as !secret, and drops
// comments and anchors.
func Encode(n *yaml.Node) (string, error) {
	if n == nil {
		return "{}\n", nil
	}
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := encoder.Encode(copyForSending(n)); err != nil {
		return "", err
	}
	if err := encoder.Close(); err != nil {
		return "", err
	}
	return text.String(), nil
}

// copyForSending copies a node and quotes all strings, so that no parser reads them as another type.
func copyForSending(n *yaml.Node) *yaml.Node {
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
		made.Content = append(made.Content, copyForSending(child))
	}
	return made
}
