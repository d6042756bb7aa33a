// Package jinja evaluates Jinja as Ansible 2.19 does. Variables and results are YAML nodes. What is undefined is an
// error, text in a variable is never evaluated, and files are read only through a Scope.
//
// The lexer is gonja's. Its grammar and its values are not Python's, so the rest is here. Inside the package a
// failure is a panic with an error, which Parse and Template.Value return.
package jinja

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// Expression is a template of an inventory plugin: it has no lookups and reads no file.
type Expression struct{ template *Template }

// Compile reads an expression that is written without braces.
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

// CompileText reads text with expressions in {{ }}. One that has nothing around it keeps its type.
func CompileText(source string) (*Expression, error) {
	t, err := Parse(source, Options{})
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(t.uses.Lookups, func(l Lookup) bool { return l.Plugin == PluginInclude }) {
		return nil, errNoFiles
	}
	return &Expression{t}, nil
}

// Eval returns the value. Each scope is a mapping of variables, and overrides those before it.
func (e *Expression) Eval(scopes ...*yaml.Node) (*yaml.Node, error) {
	return e.template.evaluate(&run{scope: mappings(scopes), inventory: true})
}

// True reports whether the value counts as true in Python.
func (e *Expression) True(scopes ...*yaml.Node) (bool, error) {
	n, err := e.Eval(scopes...)
	if err != nil {
		return false, err
	}
	return Truth(n), nil
}

// Text returns the node of a text that nothing takes for a number or a template.
func Text(text string) *yaml.Node { return value.Text(text) }

var errNoFiles = errors.New("an inventory's expression cannot include a file or use a lookup")

// mappings is a scope of nodes that need not be typed.
type mappings []*yaml.Node

func (m mappings) Variable(name string) (*yaml.Node, error) {
	for _, scope := range slices.Backward(m) {
		if n := value.Get(scope, name); n != nil {
			return typed(n, func(n *yaml.Node) bool { return n.ShortTag() == value.TagText }), nil
		}
	}
	return nil, nil
}

func (mappings) Lookup(string, []*yaml.Node, *yaml.Node) ([]*yaml.Node, error) {
	return nil, errNoFiles
}

func (mappings) Include(string) (string, error) { return "", errNoFiles }

// typed converts a node of a file, with its aliases and merge keys.
func typed(n *yaml.Node, isText func(*yaml.Node) bool) *yaml.Node {
	switch {
	case n.Alias != nil:
		return typed(n.Alias, isText)
	case isList(n):
		return each(n.Content, func(item *yaml.Node) *yaml.Node { return typed(item, isText) })
	case value.IsMap(n):
		merged, own := value.Map(), value.Map()
		for key, item := range value.Pairs(n) {
			if item = typed(item, isText); key.Tag == "!!merge" {
				merged = value.Join(item)
				for _, part := range item.Content {
					merged = value.Join(part, merged)
				}
			} else {
				own.Content = append(own.Content, typed(key, isText), item)
			}
		}
		return update(merged, own)
	case isText(n) || !strings.HasPrefix(n.ShortTag(), "!!"):
		return text(n.Value)
	}
	return plain(value.Typed(n, nil))
}

func fail(format string, args ...any) { panic(fmt.Errorf(format, args...)) }

// need fails unless something holds.
func need(holds bool, format string, args ...any) {
	if !holds {
		fail(format, args...)
	}
}

func must[T any](result T, err error) T {
	check(err)
	return result
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func caught(cause any) error {
	if err, ok := cause.(error); ok {
		return err
	}
	return fmt.Errorf("cannot be evaluated: %v", cause)
}

// pick is Python's "a if holds else b", with both evaluated.
func pick[T any](holds bool, a, b T) T {
	if holds {
		return a
	}
	return b
}
