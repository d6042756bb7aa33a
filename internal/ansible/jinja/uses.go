package jinja

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/value"
)

// allVariables is the name by which a template reaches variables with computed names.
const allVariables = "vars"

// finder collects Uses. locals are the names that are set for certain where it is.
type finder struct {
	Uses
	locals []string
	steps  int
}

func usesOf(n *node) Uses {
	var f finder
	f.visit(n)
	return f.Uses
}

// inner visits nodes whose assignments end with them, or may not happen.
func (f *finder) inner(names []string, nodes ...*node) {
	before := len(f.locals)
	f.locals = append(f.locals, names...)
	f.visit(nodes...)
	f.locals = f.locals[:before]
}

func (f *finder) visit(nodes ...*node) {
	for _, n := range nodes {
		f.steps++ // a < b < c has b twice
		need(f.steps < mostItems, "the template is too large")
		switch {
		case n == nil:
		case n.kind >= kindCapture:
			f.statement(n)
		default:
			f.expression(n)
		}
	}
}

func (f *finder) statement(n *node) {
	switch n.kind {
	case kindOutput:
		if n.args[0].kind != kindLiteral {
			f.visit(n.args[0])
		}
	case kindFor:
		f.visit(n.args[1])
		f.inner(f.assigned(n.args[0]), n.args[2])
		f.inner(append(f.assigned(n.args[0]), "loop"), n.args[3])
		f.inner(nil, n.args[4])
	case kindSet:
		f.visit(n.args[1])
		f.locals = append(f.locals, f.assigned(n.args[0])...)
	case kindMacro:
		f.locals = append(f.locals, n.name)
		f.visit(n.args[1:]...)
		f.inner(n.keys, n.args[0])
	case kindInclude, kindImport:
		f.lookup(PluginInclude, n.args)
		f.visit(n.args...)
		for pair := range slices.Chunk(n.keys, 2) {
			f.locals = append(f.locals, pair[1])
		}
	default:
		for _, part := range n.args {
			f.inner(nil, part)
		}
	}
}

func (f *finder) assigned(target *node) []string {
	switch target.kind {
	case kindName:
		return []string{target.name}
	case kindItem:
		f.visit(target.args[0])
		return nil
	}
	var names []string
	for _, part := range target.args {
		names = append(names, f.assigned(part)...)
	}
	return names
}

func (f *finder) expression(n *node) {
	if key := variableKey(n); key != nil {
		f.lookup(allVariables, []*node{key})
		f.visit(key)
		return
	}
	switch path := pathOf(n); {
	case path != nil:
		if f.Words = append(f.Words, path[1:]...); !slices.Contains(f.locals, path[0]) {
			f.Variables = append(f.Variables, path)
		}
		return
	case value.IsText(n.literal):
		if f.Words = append(f.Words, n.literal.Value); strings.Contains(n.literal.Value, ".") {
			f.Words = append(f.Words, strings.Split(n.literal.Value, ".")...) // map(attribute='a.b')
		}
	case isLookup(n):
		named := len(n.args) - len(n.keys)
		terms := slices.Clip(n.args[2:named])
		if slices.Contains(n.keys, "files") || slices.Contains(n.keys, "paths") {
			terms = append(terms, dictOf(n.keys, n.args[named:]))
		}
		f.lookup(short(n.args[1].literal.Value), terms)
	}
	f.visit(n.args...)
}

func dictOf(keys []string, values []*node) *node {
	n := &node{kind: kindDict}
	for at, key := range keys {
		n.args = append(n.args, &node{literal: text(key)}, values[at])
	}
	return n
}

// variableKey returns x of vars[x], vars.x and x in vars.
func variableKey(n *node) *node {
	isVars := func(at int) bool { return n.args[at].kind == kindName && n.args[at].name == allVariables }
	switch {
	case n.kind == kindItem && isVars(0):
		return n.args[1]
	case n.kind == kindBinary && n.name == "in" && isVars(1):
		return n.args[0]
	}
	return nil
}

// pathOf returns nil for anything but a variable with constant keys.
func pathOf(n *node) value.Path {
	if n.kind == kindName {
		return value.Path{n.name}
	}
	if n.kind == kindItem && value.IsText(n.args[1].literal) && variableKey(n) == nil {
		if path := pathOf(n.args[0]); path != nil {
			return append(path, n.args[1].literal.Value)
		}
	}
	return nil
}

func (f *finder) lookup(plugin string, terms []*node) {
	l := Lookup{Plugin: plugin}
	for _, term := range terms {
		inner := finder{steps: f.steps}
		inner.visit(term)
		f.steps = inner.steps
		body := &node{kind: kindOutput, args: []*node{term}}
		l.Terms = append(l.Terms, &Template{body: body, mutates: true, uses: inner.Uses})
	}
	f.Lookups = append(f.Lookups, l)
}

func patternOf(n *node) string {
	switch {
	case n.kind == kindLiteral:
		return Str(n.literal)
	case n.kind == kindBody, n.kind == kindOutput, n.kind == kindBinary && joinsTexts(n):
		pattern := ""
		for _, part := range n.args {
			next := patternOf(part)
			pattern += pick(strings.HasSuffix(pattern, "*"), strings.TrimPrefix(next, "*"), next)
		}
		return pattern
	}
	return "*"
}

func joinsTexts(n *node) bool {
	number := func(part *node) bool { return part.literal != nil && !value.IsText(part.literal) }
	return n.name == "~" || n.name == "+" && !slices.ContainsFunc(n.args, number)
}
