package inventory

import (
	"slices"
	"sync"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// templates holds an inventory's templates and caches their results.
type templates struct {
	written map[string][]*yaml.Node // by variable; does not change after loading
	parsed  variables.Templates

	mu       sync.Mutex // guards the fields below, and is held for a whole rendering
	typed    map[*yaml.Node]*yaml.Node
	groups   *yaml.Node
	sections map[section]*yaml.Node
	shared   map[result]*yaml.Node
	hostvars map[hostvarsKey]*outcome
}

type section struct {
	host *Host
	name string
}

func newTemplates() *templates {
	return &templates{
		written: map[string][]*yaml.Node{}, typed: map[*yaml.Node]*yaml.Node{}, sections: map[section]*yaml.Node{},
		shared: map[result]*yaml.Node{}, hostvars: map[hostvarsKey]*outcome{},
	}
}

// eachTemplate visits the templates in a node. It skips keys and secret sources.
func eachTemplate(n *yaml.Node, visit func(*yaml.Node)) {
	if yamlnode.IsTemplate(n) {
		visit(n)
	}
	if len(n.Content) == 0 || variables.IsSource(n) {
		return
	}
	for at, child := range n.Content {
		if n.Kind != yaml.MappingNode || at%2 == 1 {
			eachTemplate(child, visit)
		}
	}
}

func holdsTemplate(n *yaml.Node) (holds bool) {
	eachTemplate(n, func(*yaml.Node) { holds = true })
	return holds
}

// recordTemplates records which variables in the layers contain templates, so that rendering can be skipped for all
// other variables.
func (t *templates) recordTemplates(layers []layer, seen map[*yaml.Node]bool) {
	for _, layer := range layers {
		if seen[layer.node] {
			continue
		}
		for key, n := range value.Pairs(layer.node) {
			eachTemplate(n, func(n *yaml.Node) {
				t.written[key.Value], seen[layer.node] = append(t.written[key.Value], n), true
			})
		}
	}
}

// usedVariables returns the variables that a template refers to, and those that it may read from hostvars.
func (t *templates) usedVariables(n *yaml.Node) (names, ofOthers []string) {
	parsed, err := t.parsed.Parse(n.Value, jinja.Options{})
	if err != nil {
		return nil, nil // the error is reported if the variable is used
	}
	uses := parsed.Uses()
	for _, path := range uses.Variables {
		names = append(names, path[0])
	}
	if slices.ContainsFunc(uses.Lookups, func(l jinja.Lookup) bool { return l.Plugin == "vars" }) {
		names = append(names, uses.Words...)
	}
	if slices.Contains(names, "hostvars") {
		ofOthers = uses.Words
	}
	return names, ofOthers
}

// namedVariables returns the variables that tasks and the inventory's templates refer to.
func (i *Inventory) namedVariables() map[string]bool {
	named := map[string]bool{}
	add := func(lists ...[]string) {
		for _, name := range slices.Concat(lists...) {
			named[name] = true
		}
	}
	add(i.taskNames)
	for _, templates := range i.templates.written {
		for _, n := range templates {
			add(i.templates.usedVariables(n))
		}
	}
	return named
}

// withoutTemplates returns a node with its templates blanked out. It is for variables that apply to no host, because
// rendering a template requires a host.
func (i *Inventory) withoutTemplates(n *yaml.Node) *yaml.Node {
	if !holdsTemplate(n) {
		return n
	}
	made := value.Null()
	if n.Kind != yaml.ScalarNode {
		made = &yaml.Node{Kind: n.Kind, Tag: n.Tag}
	}
	for at, child := range n.Content {
		switch {
		case n.Kind == yaml.MappingNode && at%2 == 0:
			made.Content = append(made.Content, child)
		case n.Kind == yaml.MappingNode || !yamlnode.IsTemplate(child):
			made.Content = append(made.Content, i.withoutTemplates(child))
		}
	}
	i.Files.Adopt(made, n)
	return made
}

// neverRender marks strings from a cloud as !unsafe, so that they are never rendered.
func neverRender(n *yaml.Node) {
	value.Walk(n, func(n *yaml.Node) {
		if value.IsTemplate(n) {
			n.Tag = value.TagUnsafe
		}
	})
}
