package inventory

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
)

// Graph writes the groups and hosts as a tree, like ansible-inventory --graph.
func (i *Inventory) Graph(w io.Writer) error { return i.GraphOf(w, "all") }

// GraphOf is Graph of a group and what is below it.
func (i *Inventory) GraphOf(w io.Writer, name string) error {
	top := i.byName[name]
	if top == nil {
		return fmt.Errorf("the inventory has no group %q%s", name, config.DidYouMean(name, slices.Collect(maps.Keys(i.byName))))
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
		problems.Add(config.Pos{}, "", "the graph is larger than %d MiB, since it repeats a group below each of its "+
			"parents: name a group further down, or use --list", maxGraph>>20)
		return problems.Err()
	}
	_, err := fmt.Fprint(w, text.String())
	return err
}
