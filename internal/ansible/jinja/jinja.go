// Package jinja evaluates Jinja as Ansible 2.19 does. Variables and results are YAML nodes. Using an undefined value is
// an error, strings in variables are never evaluated, and files are read only through a Scope.
//
// Only the lexer comes from gonja, because gonja's grammar and values differ from Python's. Inside this package,
// failures panic with an error; Parse and Template.Value recover and return it.
package jinja

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// Expression is a template in an inventory plugin's configuration. It cannot use lookups or read files.
type Expression struct{ template *Template }

// Compile parses a bare expression, written without braces.
func Compile(source string) (*Expression, error) {
	if strings.HasPrefix(strings.TrimSpace(source), "{{") {
		return nil, errors.New("write the expression without {{ }}")
	}
	e, err := CompileText("{{ " + source + " }}")
	if err != nil {
		return nil, err
	}
	if len(e.template.body.args) != 1 {
		return nil, errors.New("}} ends the expression too early")
	}
	return e, nil
}

// CompileText parses a string with {{ }} expressions. If the string is a single expression, its result keeps its type.
func CompileText(source string) (*Expression, error) {
	t, err := Parse(source, Options{})
	if err != nil {
		return nil, err
	}
	if t.unknown != nil {
		return nil, t.unknown
	}
	if slices.ContainsFunc(t.uses.Lookups, func(l Lookup) bool { return l.Plugin == PluginInclude }) {
		return nil, errNoFiles
	}
	return &Expression{t}, nil
}

// Eval evaluates the expression. Each scope is a mapping of variables; later scopes override earlier ones.
func (e *Expression) Eval(scopes ...*yaml.Node) (*yaml.Node, error) {
	return e.template.evalWith(&run{scope: mappings(scopes), inventory: true})
}

// True reports whether the value is truthy in Python.
func (e *Expression) True(scopes ...*yaml.Node) (bool, error) {
	n, err := e.Eval(scopes...)
	if err != nil {
		return false, err
	}
	return Truth(n), nil
}

// Text returns a string node that is never interpreted as a number or a template.
func Text(text string) *yaml.Node { return value.Text(text) }

var errNoFiles = errors.New("an expression in the inventory cannot include a file or use a lookup")

// mappings is a Scope over raw YAML nodes, which need not be typed.
type mappings []*yaml.Node

func (m mappings) Variable(name string) (*yaml.Node, error) {
	for _, scope := range slices.Backward(m) {
		if n := value.Get(scope, name); n != nil {
			return toTyped(n, func(n *yaml.Node) bool { return n.ShortTag() == value.TagText }), nil
		}
	}
	return nil, nil
}

func (mappings) Lookup(string, []*yaml.Node, *yaml.Node) ([]*yaml.Node, error) {
	return nil, errNoFiles
}

func (mappings) Include(string) (string, error) { return "", errNoFiles }

// toTyped returns a parsed YAML node with explicit type tags and canonical values. It resolves aliases and merge keys.
func toTyped(n *yaml.Node, isText func(*yaml.Node) bool) *yaml.Node {
	switch {
	case n.Alias != nil:
		return toTyped(n.Alias, isText)
	case isList(n):
		return mapNodes(n.Content, func(item *yaml.Node) *yaml.Node { return toTyped(item, isText) })
	case value.IsMap(n):
		merged, own := value.Map(), value.Map()
		for key, item := range value.Pairs(n) {
			if item = toTyped(item, isText); key.Tag == "!!merge" {
				merged = value.Join(item)
				for _, part := range item.Content {
					merged = value.Join(part, merged)
				}
			} else {
				own.Content = append(own.Content, toTyped(key, isText), item)
			}
		}
		return updateMapping(merged, own)
	case isText(n) || !strings.HasPrefix(n.ShortTag(), "!!"):
		return stringNode(n.Value)
	}
	return plainCopy(value.Typed(n, nil))
}

func failWith(format string, args ...any) { panic(fmt.Errorf(format, args...)) }

// failUnless fails with the message if the condition is false.
func failUnless(holds bool, format string, args ...any) {
	if !holds {
		failWith(format, args...)
	}
}

func must[T any](result T, err error) T {
	failOnError(err)
	return result
}

func failOnError(err error) {
	if err != nil {
		panic(err)
	}
}

func panicToError(cause any) error {
	if err, ok := cause.(error); ok {
		return err
	}
	return fmt.Errorf("the template cannot be evaluated: %v", cause)
}

// ifElse is Python's "a if cond else b", except that both a and b are evaluated.
func ifElse[T any](holds bool, a, b T) T {
	if holds {
		return a
	}
	return b
}
