package jinja

import (
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

const (
	aFilter   = "filter"
	aTest     = "test"
	aFunction = "function"
)

// builtin is a filter, test, function or method.
type builtin struct {
	// parameters has their names, or * for any. Without a mark at the end, anything undefined makes the result
	// undefined. With ? only the input must be defined, though not its items; with ! nothing need be.
	parameters string
	do         func(*call) *yaml.Node
}

type table map[string]builtin

// library has the tables that a template has needed so far.
type library map[string]table

func short(name string) string { return strings.TrimPrefix(name, "ansible.builtin.") }

func (l *library) find(what, name string) builtin {
	if *l == nil {
		*l = library{}
	}
	if (*l)[what] == nil {
		(*l)[what] = tableOf(what)
	}
	b, has := (*l)[what][short(name)]
	if !has {
		fail("pgrun has no %s %q%s", what, name, config.DidYouMean(short(name), slices.Sorted(maps.Keys((*l)[what]))))
	}
	return b
}

func tableOf(what string) table {
	all := make(table, 128)
	for _, part := range map[string][]func() table{
		aFilter: {valueFilters, listFilters, mappingFilters, textFilters, encodingFilters}, aTest: {tests},
		aFunction: {functions}, "method of str": {textMethods}, "method of loop": {containerMethods},
		"method of list": {containerMethods, mutators}, "method of dict": {containerMethods, mutators},
	}[what] {
		maps.Copy(all, part())
	}
	return all
}

// call is one use of a builtin. After bind, args has a value or nil for each parameter.
type call struct {
	*run
	name    string
	in      *yaml.Node
	args    []*yaml.Node
	options *yaml.Node
}

func (r *run) invoke(b builtin, c *call) *yaml.Node {
	c.run = r
	names := strings.TrimRight(b.parameters, "?!")
	switch mark := b.parameters[len(names):]; {
	case mark == "":
		given := append([]*yaml.Node{c.in, pick(c.options == nil, c.in, c.options)}, c.args...)
		if missing := r.weigh(value.List(given...)); missing != nil {
			return missing
		}
	case mark == "?" && c.in.Tag == tagUndefined:
		return c.in
	}
	if names != "*" {
		c.bind(strings.Fields(names))
	}
	made := b.do(c)
	if deriver, ok := r.scope.(Deriver); ok && value.IsText(c.in) && value.IsText(made) {
		deriver.Derive(c.in.Value, made.Value)
	}
	r.spend(pick(made == c.in, 0, len(made.Value)+len(made.Content)*itemBytes/2))
	return made
}

func (c *call) bind(names []string) {
	need(len(c.args) <= len(names), "%s takes at most %d arguments", c.name, len(names))
	c.args = append(slices.Clip(c.args), make([]*yaml.Node, len(names)-len(c.args))...)
	for key, v := range value.Pairs(c.options) {
		at := slices.Index(names, key.Value)
		if at < 0 {
			fail("%s has no argument %q in pgrun%s", c.name, key.Value, config.DidYouMean(key.Value, names))
		}
		c.args[at] = v
	}
}

// arg returns an argument that must be given.
func (c *call) arg(at int) *yaml.Node {
	need(at < len(c.args) && c.args[at] != nil, "%s needs at least %d arguments", c.name, at+1)
	return c.args[at]
}

func (c *call) or(at int, otherwise *yaml.Node) *yaml.Node {
	return pick(c.args[at] == nil, otherwise, c.args[at])
}

func (c *call) has(at int) bool { return at < len(c.args) && !value.IsNull(c.args[at]) }

func (c *call) str(at int, otherwise string) string {
	if c.has(at) {
		return Str(c.whole(c.args[at]))
	}
	return otherwise
}

func (c *call) int(at, otherwise int) int {
	if c.has(at) {
		return integer(c.defined(c.args[at]))
	}
	return otherwise
}

func (c *call) flag(at int, otherwise bool) bool {
	if c.has(at) {
		return Truth(c.defined(c.args[at]))
	}
	return otherwise
}

func (c *call) text() string { return Str(c.in) }

func (c *call) mapping(v *yaml.Node) *yaml.Node {
	need(value.IsMap(c.defined(v)), "%s takes a mapping, not %s", c.name, typeName(v))
	return v
}

// onText makes a builtin of a function of a text.
func onText(f func(string) string) builtin {
	return builtin{"", func(c *call) *yaml.Node { return text(f(c.text())) }}
}

// asks makes a builtin that answers yes or no.
func asks(parameters string, f func(*call) bool) builtin {
	return builtin{parameters, func(c *call) *yaml.Node { return value.Bool(f(c)) }}
}

// writes makes a builtin that returns a text.
func writes(parameters string, f func(*call) string) builtin {
	return builtin{parameters, func(c *call) *yaml.Node { return text(f(c)) }}
}
