package jinja

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// evalNode evaluates an expression. The result may be undefined.
func (r *run) evalNode(n *node, f *frame) *yaml.Node {
	if n == nil {
		return value.Null()
	}
	if key := variableKey(n); key != nil {
		v := r.runLookup(allVariables, []*yaml.Node{r.requireAllDefined(r.evalNode(key, f))}, value.Map())
		return ifElse(n.kind == kindItem, getItem(v, value.Int(0)), value.Bool(v.Tag != tagUndefined))
	}
	switch r.at = n; n.kind {
	case kindLiteral:
		return n.literal
	case kindName:
		return r.resolveVariable(n.name, f)
	case kindCapture:
		return r.captureOutput(n.args[0], &frame{outer: f})
	case kindChoice:
		if chosen := n.args[ifElse(r.evalCondition(n.args[0], f), 1, 2)]; chosen != nil {
			return r.evalNode(chosen, f)
		}
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: value.TagText, Anchor: markNoElse}
	case kindBinary:
		return r.evalBinary(n, f)
	}
	args := make([]*yaml.Node, len(n.args))
	for at, arg := range n.args {
		args[at] = r.evalNode(arg, f)
	}
	r.at = n
	return r.evalWithArgs(n, args, f)
}

func (r *run) evalWithArgs(n *node, args []*yaml.Node, f *frame) *yaml.Node {
	switch n.kind {
	case kindList:
		r.chargeBytes(len(args) * itemBytes)
		return ifElse(n.name == "(", tupleNode(args...), value.List(args...))
	case kindDict:
		result := value.Map()
		for pair := range slices.Chunk(args, 2) {
			setItem(result, r.requireAllDefined(pair[0]), pair[1])
		}
		return result
	case kindItem:
		return getItem(args[0], args[1])
	case kindSlice:
		return r.callBuiltin(builtin{"start stop step", sliceValue}, &call{name: "a slice", in: args[0], args: args[1:]})
	case kindUnary:
		if n.name == "not" {
			return value.Bool(!Truth(r.requireDefined(args[0])))
		}
		return r.evalArithmetic(n.name, value.Int(0), r.requireAllDefined(args[0]))
	}
	named := len(args) - len(n.keys)
	c := &call{name: shortName(n.name), in: args[0], args: args[1:named:named], options: value.Map()}
	for at, key := range n.keys {
		switch arg := args[named+at]; key {
		case "*":
			c.args = append(c.args, itemsOf(r.requireDefined(arg))...)
		case "**":
			failUnless(value.IsMap(r.requireDefined(arg)), "** requires a mapping, not %s", typeName(arg))
			updateMapping(c.options, arg)
		default:
			value.Set(c.options, key, arg)
		}
	}
	return r.evalCall(n, c, f)
}

func (r *run) evalCall(n *node, c *call, f *frame) *yaml.Node {
	if n.unknown != nil {
		panic(&LimitError{Why: n.unknown.Error()})
	}
	if n.kind == kindBuiltin {
		return r.callBuiltin(n.builtin, c)
	}
	if m, has := r.macros[ifElse(n.kind == kindCall, f.get(n.name), value.Get(c.in, n.name))]; has {
		return r.callMacro(m, c)
	}
	if n.kind == kindCall && n.name == "super" {
		return r.callSuper(n, f)
	}
	if c.in.Tag == tagUndefined {
		return c.in
	}
	return r.callBuiltin(r.library.find(ifElse(n.kind == kindCall, builtinFunction, "method of "+typeName(c.in)), n.name),
		c)
}

func (r *run) callMacro(m macro, c *call) *yaml.Node {
	c.bindArgs(m.keys)
	defer r.enterNesting()()
	inner := &frame{outer: m.frame}
	for at, name := range m.keys {
		switch {
		case c.args[at] != nil:
			inner.set(name, c.args[at])
		case m.args[at+1] != nil:
			inner.set(name, r.evalNode(m.args[at+1], inner))
		default:
			inner.set(name, undefinedNode(name))
		}
	}
	return r.captureOutput(m.args[0], inner)
}

func (r *run) evalBinary(n *node, f *frame) *yaml.Node {
	a := r.requireDefined(r.evalNode(n.args[0], f))
	if n.name == "and" || n.name == "or" {
		if Truth(a) == (n.name == "or") {
			return a
		}
		return r.evalNode(n.args[1], f)
	}
	b := r.requireAllDefined(r.evalNode(n.args[1], f))
	r.requireAllDefined(a)
	switch r.at = n; n.name {
	case "~":
		return r.evalArithmetic("+", stringNode(Str(a)), stringNode(Str(b)))
	case "in":
		return value.Bool(containsValue(b, a))
	case "==", "!=", "<", "<=", ">", ">=":
		return value.Bool(applyComparison(n.name, a, b))
	}
	return r.evalArithmetic(n.name, a, b)
}

func (r *run) resolveVariable(name string, f *frame) *yaml.Node {
	if v := f.get(name); v != nil {
		return v
	}
	if r.variables[name] == nil {
		failUnless(name != allVariables, `pgrun supports vars only in the forms "vars[name]" and "name in vars"`)
		began := time.Now()
		v, err := r.scope.Variable(name)
		r.deadline = r.deadline.Add(time.Since(began)) // reading a secret may be slow
		r.variables[name] = r.fromScope(name, v, err)
	}
	return r.variables[name]
}

// fromScope converts what Scope.Variable or Scope.Lookup returned into a value, which may be undefined.
func (r *run) fromScope(name string, v *yaml.Node, err error) *yaml.Node {
	if _, missing := errors.AsType[*UndefinedError](err); missing {
		v = undefinedNode(name)
		r.causes[v] = err
		return v
	}
	failOnError(err)
	if v == nil {
		return undefinedNode(name)
	}
	if r.template.mutates && v.Kind != yaml.ScalarNode {
		r.findUndefined(v)
		return plainCopy(v)
	}
	return v
}

func (r *run) runLookup(plugin string, terms []*yaml.Node, options *yaml.Node) *yaml.Node {
	began := time.Now()
	found, err := r.scope.Lookup(plugin, plainCopy(value.List(terms...)).Content, plainCopy(options))
	r.deadline = r.deadline.Add(r.takeLookupTime(time.Since(began)))
	return r.fromScope(plugin, value.List(found...), err)
}

func lookupFunction(c *call) *yaml.Node {
	asList := c.name != "lookup" || Truth(value.Get(c.options, "wantlist"))
	errs := value.Get(c.options, "errors")
	options := value.Only(c.options, func(name string) bool { return name != "wantlist" && name != "errors" })
	var found *yaml.Node
	err := catchFailure(func() { found = c.runLookup(c.stringArg(0, ""), c.args[1:], options) })
	if IsLimit(err) {
		panic(err)
	}
	if err != nil && errs != nil && errs.Value != "strict" {
		return ifElse(asList, value.List(), value.Null())
	}
	failOnError(err)
	switch {
	case asList || len(found.Content) == 0:
		return found
	case len(found.Content) == 1:
		return found.Content[0]
	case allMatch(found.Content, value.IsText):
		return stringNode(strings.Join(toStrings(found.Content), ","))
	}
	return found
}

func globalFunctions() table {
	return table{
		"lookup": {"*", lookupFunction}, "query": {"*", lookupFunction}, "q": {"*", lookupFunction},
		"range": {"start stop step", rangeFunction},
		"dict":  {"*?", dictFunction},
		"namespace": {"*?", func(c *call) *yaml.Node {
			result := dictFunction(c)
			result.Anchor = markNamespace
			return result
		}},
		"now": {"utc fmt", nowFunction},
		"undef": {"hint", func(c *call) *yaml.Node {
			return c.fromScope("undef()", nil, &UndefinedError{Name: "undef()", Hint: c.stringArg(0, "")})
		}},
	}
}

func dictFunction(c *call) *yaml.Node {
	result := value.Map()
	for _, from := range c.args {
		if value.IsMap(c.requireDefined(from)) {
			updateMapping(result, from)
			continue
		}
		for _, pair := range itemsOf(from) {
			c.chargeBytes(0)
			failUnless(len(pair.Content) == 2, "%s accepts only a mapping or key-value pairs", c.name)
			setItem(result, pair.Content[0], pair.Content[1])
		}
	}
	return updateMapping(result, c.options)
}

func rangeFunction(c *call) *yaml.Node {
	start, stop, step := c.intArg(0, 0), c.intArg(1, 0), c.intArg(2, 1)
	if c.args[1] == nil {
		start, stop = 0, start
	}
	failUnless(step != 0, "the step argument of range() cannot be 0")
	count := max(0, (float64(stop)-float64(start))/float64(step))
	c.chargeBytes(int(min(count, maxBytes)) * itemBytes)
	result := value.List()
	for at := 0; float64(at) < count; at++ {
		result.Content = append(result.Content, value.Int(start+at*step))
	}
	return result
}

// takeLookupTime returns how much of a lookup's time does not count against the template: that of a slow one, which
// waits for the controller or a command, up to a limit.
func (r *run) takeLookupTime(took time.Duration) time.Duration {
	const maxSlowLookups = 100
	if took < time.Millisecond || r.slowLookups == maxSlowLookups {
		return 0
	}
	r.slowLookups++
	return took
}
