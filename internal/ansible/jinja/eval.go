package jinja

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// eval returns a value, which may be undefined.
func (r *run) eval(n *node, f *frame) *yaml.Node {
	if n == nil {
		return value.Null()
	}
	if key := variableKey(n); key != nil {
		v := r.lookup(allVariables, []*yaml.Node{r.whole(r.eval(key, f))}, value.Map())
		return pick(n.kind == kindItem, item(v, value.Int(0)), value.Bool(v.Tag != tagUndefined))
	}
	switch r.at = n; n.kind {
	case kindLiteral:
		return n.literal
	case kindName:
		return r.variable(n.name, f)
	case kindCapture:
		return r.capture(n.args[0], &frame{outer: f})
	case kindChoice:
		if chosen := n.args[pick(r.truth(n.args[0], f), 1, 2)]; chosen != nil {
			return r.eval(chosen, f)
		}
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: value.TagText, Anchor: isNothing}
	case kindBinary:
		return r.binary(n, f)
	}
	args := make([]*yaml.Node, len(n.args))
	for at, arg := range n.args {
		args[at] = r.eval(arg, f)
	}
	r.at = n
	return r.combine(n, args, f)
}

func (r *run) combine(n *node, args []*yaml.Node, f *frame) *yaml.Node {
	switch n.kind {
	case kindList:
		r.spend(len(args) * itemBytes)
		return pick(n.name == "(", tuple(args...), value.List(args...))
	case kindDict:
		made := value.Map()
		for pair := range slices.Chunk(args, 2) {
			put(made, r.whole(pair[0]), pair[1])
		}
		return made
	case kindItem:
		return item(args[0], args[1])
	case kindSlice:
		return r.invoke(builtin{"start stop step", slice}, &call{name: "a slice", in: args[0], args: args[1:]})
	case kindUnary:
		if n.name == "not" {
			return value.Bool(!Truth(r.defined(args[0])))
		}
		return r.arithmetic(n.name, value.Int(0), r.whole(args[0]))
	}
	named := len(args) - len(n.keys)
	c := &call{name: short(n.name), in: args[0], args: args[1:named], options: value.Map()}
	for at, key := range n.keys {
		value.Set(c.options, key, args[named+at])
	}
	return r.call(n, c, f)
}

func (r *run) call(n *node, c *call, f *frame) *yaml.Node {
	if n.kind == kindBuiltin {
		return r.invoke(n.builtin, c)
	}
	if m, has := r.macros[pick(n.kind == kindCall, f.get(n.name), value.Get(c.in, n.name))]; has {
		return r.expand(m, c)
	}
	if c.in.Tag == tagUndefined {
		return c.in
	}
	return r.invoke(r.library.find(pick(n.kind == kindCall, aFunction, "method of "+typeName(c.in)), n.name), c)
}

func (r *run) expand(m macro, c *call) *yaml.Node {
	c.bind(m.keys)
	defer r.enter()()
	inner := &frame{outer: m.frame}
	for at, name := range m.keys {
		switch {
		case c.args[at] != nil:
			inner.set(name, c.args[at])
		case m.args[at+1] != nil:
			inner.set(name, r.eval(m.args[at+1], inner))
		default:
			inner.set(name, undefined(name))
		}
	}
	return r.capture(m.args[0], inner)
}

func (r *run) binary(n *node, f *frame) *yaml.Node {
	a := r.defined(r.eval(n.args[0], f))
	if n.name == "and" || n.name == "or" {
		if Truth(a) == (n.name == "or") {
			return a
		}
		return r.eval(n.args[1], f)
	}
	b := r.whole(r.eval(n.args[1], f))
	r.whole(a)
	switch r.at = n; n.name {
	case "~":
		return r.arithmetic("+", text(Str(a)), text(Str(b)))
	case "in":
		return value.Bool(contains(b, a))
	case "==", "!=", "<", "<=", ">", ">=":
		return value.Bool(holds(n.name, a, b))
	}
	return r.arithmetic(n.name, a, b)
}

func (r *run) variable(name string, f *frame) *yaml.Node {
	if v := f.get(name); v != nil {
		return v
	}
	if r.variables[name] == nil {
		need(name != allVariables, "pgrun has vars only as vars[name] and in name in vars")
		began := time.Now()
		v, err := r.scope.Variable(name)
		r.deadline = r.deadline.Add(time.Since(began)) // a secret may take its time
		r.variables[name] = r.received(name, v, err)
	}
	return r.variables[name]
}

// received turns an answer of the scope into a value.
func (r *run) received(name string, v *yaml.Node, err error) *yaml.Node {
	if _, missing := errors.AsType[*UndefinedError](err); missing {
		v = undefined(name)
		r.causes[v] = err
		return v
	}
	check(err)
	if v == nil {
		return undefined(name)
	}
	if r.template.mutates {
		r.weigh(v)
		return plain(v)
	}
	return v
}

func (r *run) lookup(plugin string, terms []*yaml.Node, options *yaml.Node) *yaml.Node {
	found, err := r.scope.Lookup(plugin, plain(value.List(terms...)).Content, plain(options))
	return r.received(plugin, value.List(found...), err)
}

func lookup(c *call) *yaml.Node {
	asList := c.name != "lookup" || Truth(value.Get(c.options, "wantlist"))
	errs := value.Get(c.options, "errors")
	options := value.Only(c.options, func(name string) bool { return name != "wantlist" && name != "errors" })
	var found *yaml.Node
	err := attempt(func() { found = c.lookup(c.str(0, ""), c.args[1:], options) })
	if err != nil && errs != nil && errs.Value != "strict" {
		return pick(asList, value.List(), value.Null())
	}
	check(err)
	switch {
	case asList || len(found.Content) == 0:
		return found
	case len(found.Content) == 1:
		return found.Content[0]
	case every(found.Content, value.IsText):
		return text(strings.Join(texts(found.Content), ","))
	}
	return found
}

func functions() table {
	return table{
		"lookup": {"*", lookup}, "query": {"*", lookup}, "q": {"*", lookup},
		"range": {"start stop step", numbers},
		"dict":  {"*?", dict},
		"namespace": {"*?", func(c *call) *yaml.Node {
			made := dict(c)
			made.Anchor = isNamespace
			return made
		}},
		"now": {"utc fmt", now},
	}
}

func dict(c *call) *yaml.Node {
	made := value.Map()
	for _, from := range c.args {
		if value.IsMap(c.defined(from)) {
			update(made, from)
			continue
		}
		for _, pair := range items(from) {
			c.spend(0)
			need(len(pair.Content) == 2, "%s takes a mapping, or pairs of a key and a value", c.name)
			put(made, pair.Content[0], pair.Content[1])
		}
	}
	return update(made, c.options)
}

func numbers(c *call) *yaml.Node {
	start, stop, step := c.int(0, 0), c.int(1, 0), c.int(2, 1)
	if c.args[1] == nil {
		start, stop = 0, start
	}
	need(step != 0, "the step of range cannot be 0")
	count := max(0, (float64(stop)-float64(start))/float64(step))
	c.spend(int(min(count, mostBytes)) * itemBytes)
	made := value.List()
	for at := 0; float64(at) < count; at++ {
		made.Content = append(made.Content, value.Int(start+at*step))
	}
	return made
}
