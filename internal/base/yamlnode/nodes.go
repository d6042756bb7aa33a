// Package yamlnode finds, merges and marks the nodes of a YAML document.
package yamlnode

import (
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"
)

// Get returns a key of a mapping and its value, or nil when there is no such
// key.
func Get(n *yaml.Node, name string) (key, value *yaml.Node) {
	if n == nil || n.Kind != yaml.MappingNode {
		return nil, nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			return n.Content[i], n.Content[i+1]
		}
	}
	return nil, nil
}

// Without returns a mapping without some of its keys.
func Without(n *yaml.Node, names ...string) *yaml.Node {
	if n == nil || n.Kind != yaml.MappingNode {
		return n
	}
	copied := *n
	copied.Content = nil
	for i := 0; i+1 < len(n.Content); i += 2 {
		if !slices.Contains(names, n.Content[i].Value) {
			copied.Content = append(copied.Content, n.Content[i], n.Content[i+1])
		}
	}
	return &copied
}

// Find returns the node at a key path ("databases[0].name"), or its closest existing ancestor. Keys may contain dots:
// the longest match wins.
func Find(n *yaml.Node, path string) *yaml.Node {
	for n != nil && path != "" {
		next, rest := stepInto(n, path)
		if next == nil {
			break
		}
		n, path = next, rest
	}
	return n
}

// Has reports whether there is a node at a key path.
func Has(n *yaml.Node, path string) bool {
	for n != nil && path != "" {
		n, path = stepInto(n, path)
	}
	return n != nil
}

func stepInto(n *yaml.Node, path string) (next *yaml.Node, rest string) {
	switch n.Kind {
	case yaml.MappingNode:
		return stepKey(n, strings.TrimPrefix(path, "."))
	case yaml.SequenceNode:
		return stepIndex(n, path)
	}
	return nil, ""
}

func stepKey(n *yaml.Node, path string) (next *yaml.Node, rest string) {
	longest := -1
	for i := 0; i+1 < len(n.Content); i += 2 {
		name := n.Content[i].Value
		after, ok := strings.CutPrefix(path, name)
		if !ok || len(name) <= longest || after != "" && after[0] != '.' && after[0] != '[' {
			continue
		}
		longest, next, rest = len(name), n.Content[i+1], after
	}
	return next, rest
}

func stepIndex(n *yaml.Node, path string) (next *yaml.Node, rest string) {
	inside, ok := strings.CutPrefix(path, "[")
	if !ok {
		return nil, ""
	}
	index, rest, ok := strings.Cut(inside, "]")
	i, err := strconv.Atoi(index)
	if !ok || err != nil || i < 0 || i >= len(n.Content) {
		return nil, ""
	}
	return n.Content[i], rest
}

// Merger merges nodes and caches the results. Merging the same two nodes again returns the same node, so hosts with the
// same inputs share their values.
type Merger map[[2]*yaml.Node]*yaml.Node

// Merge merges two nodes; "over" takes precedence over "under". Mappings merge recursively, but a list, scalar or null
// replaces the earlier value. Neither input is modified. The result shares nodes with the inputs, so each value keeps
// its source position.
func (m Merger) Merge(under, over *yaml.Node) *yaml.Node {
	switch {
	case over == nil:
		return under
	case under == nil,
		under.Kind != yaml.MappingNode || over.Kind != yaml.MappingNode,
		len(under.Content) == 0:
		return over
	case len(over.Content) == 0:
		return under
	}
	merged, known := m[[2]*yaml.Node{under, over}]
	if !known {
		merged = m.mergeMappings(under, over)
		m[[2]*yaml.Node{under, over}] = merged
	}
	return merged
}

func (m Merger) mergeMappings(under, over *yaml.Node) *yaml.Node {
	merged := &yaml.Node{
		Kind: yaml.MappingNode, Tag: "!!map", Line: over.Line, Column: over.Column,
		Content: append(make([]*yaml.Node, 0, len(under.Content)+len(over.Content)), under.Content...),
	}
	places := make(map[string]int, len(under.Content)/2)
	for i := 0; i+1 < len(under.Content); i += 2 {
		places[under.Content[i].Value] = i
	}
	for i := 0; i+1 < len(over.Content); i += 2 {
		key, value := over.Content[i], over.Content[i+1]
		if at, ok := places[key.Value]; ok {
			merged.Content[at] = key
			merged.Content[at+1] = m.Merge(merged.Content[at+1], value)
			continue
		}
		merged.Content = append(merged.Content, key, value)
	}
	return merged
}

// IsNull reports whether a node is null or an empty value.
func IsNull(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null"
}

// JoinPath returns the key path of a key below another path.
func JoinPath(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}
