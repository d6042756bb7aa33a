package jinja

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// allVariables is the variable through which a template accesses variables by computed name.
const allVariables = "vars"

// usesCollector collects Uses. locals holds the names that are certain to be set at the current node.
type usesCollector struct {
	Uses
	locals []string
	steps  int
}

func usesOf(n *node) Uses {
	var f usesCollector
	f.visitNodes(n)
	return f.Uses
}

// visitScoped visits nodes and then forgets the variables that they assign. Use it for nodes that have their own scope
// or that might not run.
func (f *usesCollector) visitScoped(names []string, nodes ...*node) {
	before := len(f.locals)
	f.locals = append(f.locals, names...)
	f.visitNodes(nodes...)
	f.locals = f.locals[:before]
}

func (f *usesCollector) visitNodes(nodes ...*node) {
	for _, n := range nodes {
		f.steps++ // a < b < c visits b twice
		failUnless(f.steps < maxItems, "the template is too large")
		switch {
		case n == nil:
		case n.kind >= kindCapture:
			f.visitStatement(n)
		default:
			f.visitExpression(n)
		}
	}
}

func (f *usesCollector) visitStatement(n *node) {
	switch n.kind {
	case kindOutput:
		if n.args[0].kind != kindLiteral {
			f.visitNodes(n.args[0])
		}
	case kindFor:
		f.visitNodes(n.args[1])
		f.visitScoped(f.assignedNames(n.args[0]), n.args[2])
		f.visitScoped(append(f.assignedNames(n.args[0]), "loop"), n.args[3])
		f.visitScoped(nil, n.args[4])
	case kindSet:
		f.visitNodes(n.args[1])
		f.locals = append(f.locals, f.assignedNames(n.args[0])...)
	case kindMacro:
		f.locals = append(f.locals, n.name)
		f.visitNodes(n.args[1:]...)
		f.visitScoped(n.keys, n.args[0])
	case kindBlock: // it may be rendered elsewhere, or not see the variables around it
		outer := f.locals
		f.locals = nil
		f.visitNodes(n.args...)
		f.locals = outer
	case kindInclude, kindImport, kindExtends:
		f.addLookup(PluginInclude, n.args)
		f.visitNodes(n.args...)
		for pair := range slices.Chunk(n.keys, 2) {
			f.locals = append(f.locals, pair[1])
		}
	default:
		for _, part := range n.args {
			f.visitScoped(nil, part)
		}
	}
}

func (f *usesCollector) assignedNames(target *node) []string {
	switch target.kind {
	case kindName:
		return []string{target.name}
	case kindItem:
		f.visitNodes(target.args[0])
		return nil
	}
	return lists.FlatMap(target.args, f.assignedNames)
}

func (f *usesCollector) visitExpression(n *node) {
	if key := variableKey(n); key != nil {
		f.addLookup(allVariables, []*node{key})
		f.visitNodes(key)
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
		if at := slices.Index(n.keys, "*"); at >= 0 {
			terms = append(terms, n.args[named+at])
		}
		f.addLookup(shortName(n.args[1].literal.Value), terms)
	case n.kind == kindBuiltin && probesPath(innermostBuiltin(n)):
		f.addLookup(PluginPath, nil)
	}
	f.visitNodes(n.args...)
}

func dictOf(keys []string, values []*node) *node {
	n := &node{kind: kindDict}
	for at, key := range keys {
		n.args = append(n.args, &node{literal: stringNode(key)}, values[at])
	}
	return n
}

// variableKey returns the x in vars[x], vars.x and "x in vars".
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

// pathOf returns the name and keys of a variable reference whose keys are constant, such as a.b['c']. It returns nil
// for any other node.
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

func (f *usesCollector) addLookup(plugin string, terms []*node) {
	l := Lookup{Plugin: plugin}
	for _, term := range terms {
		inner := usesCollector{steps: f.steps}
		inner.visitNodes(term)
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
	case n.kind == kindBody, n.kind == kindOutput, n.kind == kindBinary && isConcatenation(n):
		pattern := ""
		for _, part := range n.args {
			next := patternOf(part)
			pattern += ifElse(strings.HasSuffix(pattern, "*"), strings.TrimPrefix(next, "*"), next)
		}
		return pattern
	}
	return "*"
}

func isConcatenation(n *node) bool {
	number := func(part *node) bool { return part.literal != nil && !value.IsText(part.literal) }
	return n.name == "~" || n.name == "+" && !slices.ContainsFunc(n.args, number)
}

// innermostBuiltin returns the name of a filter or test; for map and select, that of the one that they apply.
func innermostBuiltin(n *node) string {
	if at := indexOfNamedBuiltin(n); at > 0 {
		return shortName(n.args[at].literal.Value)
	}
	return shortName(n.name)
}

// indexOfNamedBuiltin returns which argument of map or select is the literal name of a filter or test, or 0.
func indexOfNamedBuiltin(n *node) int {
	at := map[string]int{"map": 1, "select": 1, "reject": 1, "selectattr": 2, "rejectattr": 2}[shortName(n.name)]
	return ifElse(at > 0 && at < len(n.args)-len(n.keys) && n.args[at].kind == kindLiteral, at, 0)
}
