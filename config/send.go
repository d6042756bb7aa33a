package config

import (
	"bytes"
	"context"
	"fmt"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// Resolve returns a copy of a node in which secret sources such as !env and !file are replaced by their values, tagged
// !secret. A relative file name is resolved against the directory of its YAML file. f fetches each source at most once.
// The error is an *Error that lists all failures. The path argument is the key path of the node.
func (f *Files) Resolve(ctx context.Context, n *yaml.Node, path string) (*yaml.Node, error) {
	return f.ResolveNeeded(ctx, n, path, func(string) bool { return true })
}

// ResolveNeeded is like Resolve, but leaves out a secret that cannot be fetched unless isNeeded is true for its key
// path. It fetches the secrets that are not needed too, because a host can mask only the values that it knows.
func (f *Files) ResolveNeeded(
	ctx context.Context, n *yaml.Node, path string, isNeeded func(path string) bool,
) (*yaml.Node, error) {
	return f.resolveAll(n, path, func(source *yaml.Node, path string) (*yaml.Node, error) {
		made, err := f.fetchNode(ctx, source)
		if err == nil {
			return made, nil
		}
		if isNeeded(path) || ctx.Err() != nil {
			return nil, err
		}
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: tagWithheld, Value: path}, nil
	})
}

// ResolveTexts is like Resolve but fetches no secrets, so the host learns only which secrets are set. Values of type
// Text are included, because Decode has already read them.
func (f *Files) ResolveTexts(ctx context.Context, n *yaml.Node, path string) (*yaml.Node, error) {
	return f.resolveAll(n, path, func(source *yaml.Node, _ string) (*yaml.Node, error) {
		if f.wasFetched(source) {
			if made, err := f.fetchNode(ctx, source); err == nil { // whoever needed the value has reported the error
				return made, nil
			}
		}
		// a placeholder; hosts never fetch sources
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!env", Value: "UNKNOWN"}, nil
	})
}

// resolver returns the node that replaces a secret source such as !env NAME.
type resolver func(source *yaml.Node, path string) (*yaml.Node, error)

func (f *Files) resolveAll(n *yaml.Node, path string, resolve resolver) (*yaml.Node, error) {
	var problems Problems
	result := f.resolveNode(n, path, resolve, &problems)
	if err := problems.Err(); err != nil {
		return nil, err
	}
	return result, nil
}

func (f *Files) fetchNode(ctx context.Context, source *yaml.Node) (*yaml.Node, error) {
	value, err := f.fetchOnce(ctx, source)
	if err != nil {
		return nil, err
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: tagSecret, Value: value, Style: yaml.DoubleQuotedStyle}, nil
}

// resolveNode replaces the secret sources below n. Subtrees without a secret source are shared, not copied.
func (f *Files) resolveNode(n *yaml.Node, path string, resolve resolver, p *Problems) *yaml.Node {
	if n == nil {
		return nil
	}
	if isSource(n) {
		made, err := resolve(n, path)
		if err != nil {
			p.Add(f.Pos(n), path, "%v", err)
			return n
		}
		f.Adopt(made, n)
		return made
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
			at = yamlnode.JoinPath(path, n.Content[i-1].Value)
		}
		made := f.resolveNode(child, at, resolve, p)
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
