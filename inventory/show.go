package inventory

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/modules/quote"
)

// WriteHost writes a host's variables as YAML, as roles and tasks get them: only Sections are merged key by key, or all
// if those are not set. It hides the values of keys that look secret.
func (i *Inventory) WriteHost(w io.Writer, h *Host) error {
	var text strings.Builder
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := encoder.Encode(displayCopy(i.Files.Concealed(i.effectiveVars(h.withFacts())))); err != nil {
		return fmt.Errorf("host %s: %w", h.Name, err)
	}
	_, err := io.WriteString(w, text.String())
	return err
}

// isMerged reports whether the levels that set a variable are merged. Otherwise the highest replaces the others.
func (i *Inventory) isMerged(name string) bool {
	return i.Sections == nil || slices.Contains(i.Sections, name)
}

// findSettings returns the values that a host's layers give to a variable, by rising precedence.
func (h *Host) findSettings(name string) (values []*yaml.Node) {
	for _, layer := range h.layers {
		if _, n := yamlnode.Get(layer.node, name); n != nil {
			values = append(values, n)
		}
	}
	return values
}

// effectiveVars returns h.Vars without what a later mapping replaces.
func (i *Inventory) effectiveVars(h *Host) *yaml.Node {
	vars := *h.Vars
	vars.Content = slices.Clone(vars.Content)
	for at := 0; at+1 < len(vars.Content); at += 2 {
		if name := vars.Content[at].Value; !i.isMerged(name) {
			if values := h.findSettings(name); len(values) > 0 {
				vars.Content[at+1] = values[len(values)-1]
			}
		}
	}
	return &vars
}

// listExplained returns the key paths that Explain writes. A variable that replaces another is explained as a whole.
func (i *Inventory) listExplained(h *Host) (paths [][]string) {
	for key, n := range value.Pairs(h.Vars) {
		if !i.isMerged(key.Value) && len(h.findSettings(key.Value)) > 1 {
			paths = append(paths, []string{key.Value})
			continue
		}
		paths = append(paths, leafPaths(n, []string{key.Value})...)
	}
	return paths
}

// Explain writes each value of a host, the line that set it, and the values that it overrides, from highest to lowest
// precedence.
func (i *Inventory) Explain(w io.Writer, h *Host) error {
	h = h.withFacts()
	var text strings.Builder
	fmt.Fprintf(&text, "%s: %s\n", h.Name, strings.Join(append([]string{"all"}, h.Groups...), ", "))
	for _, leaf := range i.listExplained(h) {
		over := false
		for _, layer := range slices.Backward(h.layers) {
			n := nodeAt(layer.node, leaf)
			if n == nil {
				continue
			}
			shown, pos := formatInline(leaf, i.Files.Concealed(n)), i.Files.Pos(n)
			if over {
				fmt.Fprintf(&text, "    over %s: %s (%s)\n", shown, pos, layer.of)
			} else {
				fmt.Fprintf(&text, "%s: %s\n    %s (%s)\n", keyPath(leaf), shown, pos, layer.of)
			}
			over = true
		}
	}
	_, err := io.WriteString(w, quote.Printable(text.String()))
	return err
}

// keyPath joins keys with dots. It quotes keys that are empty or unprintable.
func keyPath(keys []string) string {
	var shown []string
	for _, key := range keys {
		if key == "" || strings.ContainsFunc(key, func(r rune) bool { return !unicode.IsPrint(r) }) {
			key = strconv.Quote(key)
		}
		shown = append(shown, key)
	}
	return strings.Join(shown, ".")
}

// leafPaths returns the key paths of all values except non-empty mappings.
func leafPaths(n *yaml.Node, path []string) [][]string {
	if n.Kind != yaml.MappingNode || len(n.Content) == 0 {
		return [][]string{path}
	}
	var all [][]string
	for at := 0; at+1 < len(n.Content); at += 2 {
		all = append(all, leafPaths(n.Content[at+1], append(slices.Clone(path), n.Content[at].Value))...)
	}
	return all
}

// nodeAt returns the node at a key path, or nil if there is none.
func nodeAt(n *yaml.Node, path []string) *yaml.Node {
	for _, name := range path {
		_, n = yamlnode.Get(n, name)
	}
	return n
}

// formatInline formats a value on one line.
func formatInline(path []string, n *yaml.Node) string {
	made := displayCopy(n)
	if slices.ContainsFunc(path, redact.SoundsSecret) {
		made = hideValues(n)
	}
	setFlowStyle(made)
	text, err := yaml.Marshal(made)
	if err != nil {
		return "?"
	}
	return strings.ReplaceAll(strings.TrimSpace(string(text)), "\n", " ")
}

func setFlowStyle(n *yaml.Node) {
	switch {
	case n.Kind != yaml.ScalarNode:
		n.Style = yaml.FlowStyle
	case strings.Contains(n.Value, "\n"):
		n.Style = yaml.DoubleQuotedStyle
	}
	for _, child := range n.Content {
		setFlowStyle(child)
	}
}

// displayCopy copies a node without comments and with secrets hidden.
func displayCopy(n *yaml.Node) *yaml.Node {
	made := &yaml.Node{Kind: n.Kind, Tag: n.Tag, Value: n.Value, Style: n.Style}
	if yamlnode.IsNull(n) {
		made.Value = "null" // in a flow mapping the encoder would write ''
	}
	for at, child := range n.Content {
		if n.Kind == yaml.MappingNode && at%2 == 1 && redact.SoundsSecret(n.Content[at-1].Value) {
			made.Content = append(made.Content, hideValues(child))
			continue
		}
		made.Content = append(made.Content, displayCopy(child))
	}
	return made
}

// hideValues hides all values in a node, but keeps secret sources such as !env NAME.
func hideValues(n *yaml.Node) *yaml.Node {
	switch {
	case config.IsSource(n), yamlnode.IsNull(n), n.Kind == yaml.ScalarNode && n.Value == "":
		return displayCopy(n)
	case n.Kind == yaml.ScalarNode:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: "***"}
	}
	made := &yaml.Node{Kind: n.Kind, Tag: n.Tag, Style: n.Style}
	for at, child := range n.Content {
		if n.Kind == yaml.MappingNode && at%2 == 0 {
			made.Content = append(made.Content, displayCopy(child))
			continue
		}
		made.Content = append(made.Content, hideValues(child))
	}
	return made
}

// Graph writes the groups and hosts as a tree, like ansible-inventory --graph.
func (i *Inventory) Graph(w io.Writer) error { return i.GraphOf(w, "all") }

// GraphOf is like Graph, for one group and its descendants.
func (i *Inventory) GraphOf(w io.Writer, name string) error {
	top := i.byName[name]
	if top == nil {
		return fmt.Errorf("the inventory has no group %q%s", name,
			spelling.DidYouMean(name, slices.Collect(maps.Keys(i.byName))))
	}
	var text strings.Builder
	var draw func(g *group, depth int)
	line := func(name string, depth int) {
		if depth > 0 {
			name = strings.Repeat("  |", depth) + "--" + name
		}
		text.WriteString(name + "\n")
	}
	draw = func(g *group, depth int) {
		if text.Len() > maxGraph {
			return
		}
		line("@"+g.name+":", depth)
		for _, child := range g.children {
			draw(child, depth+1)
		}
		if g.name == "all" {
			return
		}
		for _, h := range g.hosts {
			line(h.Name, depth+1)
		}
	}
	if draw(top, 0); text.Len() > maxGraph {
		var problems config.Problems
		problems.Add(config.Pos{}, "", "the graph is larger than %d MiB, "+
			"since it repeats a group below each of its parents: pass a subgroup to --graph, or use --list", maxGraph>>20)
		return problems.Err()
	}
	_, err := fmt.Fprint(w, text.String())
	return err
}
