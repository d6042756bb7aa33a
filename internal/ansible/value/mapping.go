package value

import (
	"iter"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// Map returns an empty mapping.
func Map() *yaml.Node { return &yaml.Node{Kind: yaml.MappingNode, Tag: TagMap} }

// IsMap reports whether a node is a mapping.
func IsMap(n *yaml.Node) bool { return n != nil && n.Kind == yaml.MappingNode }

// Pairs yields the keys and values of a mapping. It yields nothing for other nodes.
func Pairs(n *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(key, value *yaml.Node) bool) {
		for i := 0; IsMap(n) && i+1 < len(n.Content); i += 2 {
			if !yield(n.Content[i], n.Content[i+1]) {
				return
			}
		}
	}
}

// Get returns the value of a key, or nil.
func Get(n *yaml.Node, name string) *yaml.Node {
	for key, value := range Pairs(n) {
		if key.Value == name {
			return value
		}
	}
	return nil
}

// Set sets a key of a mapping in place, and returns the mapping.
func Set(n *yaml.Node, name string, value *yaml.Node) *yaml.Node {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			n.Content[i+1] = value
			return n
		}
	}
	n.Content = append(n.Content, Text(name), value)
	return n
}

// Join merges mappings into a new one; later values replace earlier ones.
func Join(mappings ...*yaml.Node) *yaml.Node {
	joined := Map()
	for _, n := range mappings {
		for key, value := range Pairs(n) {
			Set(joined, key.Value, value)
		}
	}
	return joined
}

// Only returns a new mapping with the keys for which keep returns true.
func Only(n *yaml.Node, keep func(name string) bool) *yaml.Node {
	kept := Map()
	for key, value := range Pairs(n) {
		if keep(key.Value) {
			kept.Content = append(kept.Content, key, value)
		}
	}
	return kept
}

// Path addresses a value in nested mappings, e.g. {"cluster", "name"}. An empty path addresses the root.
type Path []string

// Prune returns a node with only the keys that lie on one of the paths.
func Prune(n *yaml.Node, paths []Path) *yaml.Node {
	if !IsMap(n) || slices.ContainsFunc(paths, func(p Path) bool { return len(p) == 0 }) {
		return n
	}
	below := map[string][]Path{}
	for _, p := range paths {
		below[p[0]] = append(below[p[0]], p[1:])
	}
	pruned := Map()
	for key, value := range Pairs(n) {
		if rest, named := below[key.Value]; named {
			pruned.Content = append(pruned.Content, key, Prune(value, rest))
		}
	}
	return pruned
}

// MarkWithheld records that keys of a mapping were not sent to the host, so that they do not read as absent.
func MarkWithheld(mapping *yaml.Node, keys ...string) {
	if len(keys) > 0 {
		mapping.FootComment += "\x00" + strings.Join(keys, "\x00") + "\x00"
	}
}

// CopyWithheld gives a mapping the withheld keys of another, and returns it.
func CopyWithheld(to, from *yaml.Node) *yaml.Node {
	to.FootComment = from.FootComment
	return to
}

// IsWithheld reports whether a key was marked by MarkWithheld.
func IsWithheld(mapping *yaml.Node, key string) bool {
	return mapping.FootComment != "" && strings.Contains(mapping.FootComment, "\x00"+key+"\x00")
}
