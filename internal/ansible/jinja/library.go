package jinja

import (
	"maps"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

const (
	builtinFilter   = "filter"
	builtinTest     = "test"
	builtinFunction = "function"
)

// builtin is a filter, test, function or method.
type builtin struct {
	// parameters lists the parameter names, or is "*" to accept any arguments. An optional suffix controls how undefined
	// values are handled. Without a suffix, an undefined input or argument makes the result undefined. With "?", the input
	// must be defined, but its items may be undefined. With "!", anything may be undefined.
	parameters string
	do         func(*call) *yaml.Node
}

type table map[string]builtin

// library caches the tables of builtins that a template has used so far.
type library map[string]table

func shortName(name string) string { return strings.TrimPrefix(name, "ansible.builtin.") }

func (l *library) find(what, name string) builtin {
	if *l == nil {
		*l = library{}
	}
	if (*l)[what] == nil {
		(*l)[what] = tableOf(what)
	}
	b, has := (*l)[what][shortName(name)]
	if !has {
		failWith("pgrun has no %s %q%s", what, name,
			spelling.TypoOrKnown(shortName(name), slices.Sorted(maps.Keys((*l)[what]))))
	}
	return b
}

// HasBuiltin reports whether pgrun has a "filter" or a "test" of this name.
func HasBuiltin(what, name string) bool {
	_, has := tableOf(what)[name]
	return has
}

func tableOf(what string) table {
	all := make(table, 128)
	for _, part := range map[string][]func() table{
		builtinFilter:        {valueFilters, listFilters, mappingFilters, textFilters, encodingFilters, pathFilters},
		builtinTest:          {builtinTests, pathTests},
		"method of datetime": {textMethods, timeMethods}, "method of date": {textMethods, timeMethods},
		"method of timedelta": {durationMethods},
		builtinFunction:       {globalFunctions}, "method of str": {textMethods}, "method of loop": {containerMethods},
		"method of list": {containerMethods, mutatingMethods}, "method of dict": {containerMethods, mutatingMethods},
	}[what] {
		maps.Copy(all, part())
	}
	return all
}

// call is one invocation of a builtin. After bindArgs, args has a value or nil for each parameter.
type call struct {
	*run
	name    string
	in      *yaml.Node
	args    []*yaml.Node
	options *yaml.Node
}

func (r *run) callBuiltin(b builtin, c *call) *yaml.Node {
	c.run = r
	names := strings.TrimRight(b.parameters, "?!")
	switch mark := b.parameters[len(names):]; {
	case mark == "":
		given := append([]*yaml.Node{c.in, ifElse(c.options == nil, c.in, c.options)}, c.args...)
		if missing := r.findUndefined(value.List(given...)); missing != nil {
			return missing
		}
	case mark == "?" && c.in.Tag == tagUndefined:
		return c.in
	}
	if names != "*" {
		c.bindArgs(strings.Fields(names))
	}
	result := b.do(c)
	c.rejectReplacedBytes(result)
	if deriver, ok := r.scope.(Deriver); ok && value.IsText(c.in) && value.IsText(result) {
		deriver.Derive(c.in.Value, result.Value)
	}
	r.chargeBytes(ifElse(result == c.in, 0, len(result.Value)+len(result.Content)*itemBytes/2))
	return result
}

func (c *call) bindArgs(names []string) {
	failUnless(len(c.args) <= len(names), "%s takes at most %d arguments", c.name, len(names))
	c.args = append(slices.Clip(c.args), make([]*yaml.Node, len(names)-len(c.args))...)
	for key, v := range value.Pairs(c.options) {
		at := slices.Index(names, key.Value)
		if at < 0 {
			failWith("%s has no argument %q in pgrun%s", c.name, key.Value, spelling.DidYouMean(key.Value, names))
		}
		c.args[at] = v
	}
}

// requiredArg returns an argument, and fails if it is missing.
func (c *call) requiredArg(at int) *yaml.Node {
	failUnless(at < len(c.args) && c.args[at] != nil, "%s needs at least %d arguments", c.name, at+1)
	return c.args[at]
}

func (c *call) argOr(at int, fallback *yaml.Node) *yaml.Node {
	return ifElse(c.args[at] == nil, fallback, c.args[at])
}

func (c *call) hasArg(at int) bool { return at < len(c.args) && !value.IsNull(c.args[at]) }

func (c *call) stringArg(at int, fallback string) string {
	if c.hasArg(at) {
		return Str(c.requireAllDefined(c.args[at]))
	}
	return fallback
}

func (c *call) intArg(at, fallback int) int {
	if c.hasArg(at) {
		return intOf(c.requireDefined(c.args[at]))
	}
	return fallback
}

func (c *call) boolArg(at int, fallback bool) bool {
	if c.hasArg(at) {
		return Truth(c.requireDefined(c.args[at]))
	}
	return fallback
}

func (c *call) input() string { return Str(c.in) }

func (c *call) requireMapping(v *yaml.Node) *yaml.Node {
	failUnless(value.IsMap(c.requireDefined(v)), "%s requires a mapping, not %s", c.name, typeName(v))
	return v
}

// fromStringFunc wraps a function from string to string as a builtin.
func fromStringFunc(f func(string) string) builtin {
	return builtin{"", func(c *call) *yaml.Node { return stringNode(f(c.input())) }}
}

// boolBuiltin creates a builtin that returns a boolean.
func boolBuiltin(parameters string, f func(*call) bool) builtin {
	return builtin{parameters, func(c *call) *yaml.Node { return value.Bool(f(c)) }}
}

// stringBuiltin creates a builtin that returns a string.
func stringBuiltin(parameters string, f func(*call) string) builtin {
	return builtin{parameters, func(c *call) *yaml.Node { return stringNode(f(c)) }}
}
