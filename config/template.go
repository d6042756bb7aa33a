package config

import (
	"context"
	"errors"
	"strconv"

	"gopkg.in/yaml.v3"
)

// tagDerived marks a secret that a template computes from other secrets. The node's value is an index into
// Files.derived.
const tagDerived = "!derived"

// restoreTemplates replaces rendered values with their templates. It modifies the nodes in place, because the same
// nodes are later sent to the host.
func (f *Files) restoreTemplates(n *yaml.Node) {
	if template := n.Alias; template != nil && n.Kind != yaml.AliasNode {
		*n = *template
		f.Adopt(n, template)
	}
	for _, child := range n.Content {
		f.restoreTemplates(child)
	}
}

// Derive returns a secret source whose value is computed on first use.
func (f *Files) Derive(compute func(context.Context) (string, error)) *yaml.Node {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.derived = append(f.derived, compute)
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: tagDerived, Value: strconv.Itoa(len(f.derived) - 1)}
}

var errNotDerived = errors.New("an unknown tag: write quotes around a string that begins with an exclamation mark")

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
	return cleanSecret(f.Pos(n), "the result of the template", text)
}
