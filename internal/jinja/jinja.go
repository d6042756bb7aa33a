// Package jinja evaluates Jinja expressions as Ansible writes them. Variables and results are YAML nodes.
// What is undefined is an error, text in a variable is never evaluated, and no file can be read.
package jinja

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/nikolalohinski/gonja/v2/config"
	"github.com/nikolalohinski/gonja/v2/exec"
	"github.com/nikolalohinski/gonja/v2/nodes"
	"gopkg.in/yaml.v3"
)

// Expression is compiled once, and may be evaluated by several goroutines.
type Expression struct {
	parts   []nodes.Node // text and {{ ... }}
	filters *exec.FilterSet
	tests   *exec.TestSet
	methods exec.Methods
}

// Compile reads an expression that is written without braces.
func Compile(source string) (*Expression, error) {
	if strings.HasPrefix(strings.TrimSpace(source), "{{") {
		return nil, errors.New("write the expression without {{ }}")
	}
	e, err := CompileText("{{ " + source + " }}")
	if err != nil {
		return nil, err
	}
	if len(e.parts) != 1 {
		return nil, errors.New("}} ends the expression too early")
	}
	return e, nil
}

// CompileText reads text with expressions in {{ }}. One that has nothing around it keeps its type.
func CompileText(source string) (e *Expression, err error) {
	defer recovered(&err)
	e = &Expression{filters: filters(), tests: tests(), methods: methods()}
	e.parts, err = e.parse(source)
	return e, err
}

// Eval returns the value. Each scope is a mapping of variables, and overrides those before it.
func (e *Expression) Eval(scopes ...*yaml.Node) (n *yaml.Node, err error) {
	defer recovered(&err)
	value, err := e.value(scopes)
	if err != nil {
		return nil, err
	}
	return node(value)
}

// True reports whether the value counts as true in Python.
func (e *Expression) True(scopes ...*yaml.Node) (yes bool, err error) {
	defer recovered(&err)
	value, err := e.value(scopes)
	if err != nil {
		return false, err
	}
	return value.IsTrue(), nil
}

func recovered(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("cannot be evaluated: %v", cause)
	}
}

func settings() *config.Config {
	c := config.New()
	c.StrictUndefined = true
	return c
}

func (e *Expression) value(scopes []*yaml.Node) (*exec.Value, error) {
	context := exec.NewContext(map[string]any{"none": nil})
	for _, scope := range scopes {
		var vars map[string]any
		if err := scope.Decode(&vars); err != nil {
			return nil, err
		}
		context.Update(exec.NewContext(vars))
	}
	evaluator := &exec.Evaluator{Config: settings(), Environment: &exec.Environment{
		Context: context, Filters: e.filters, Tests: e.tests, Methods: e.methods,
	}}
	var text strings.Builder
	for _, part := range e.parts {
		value := evaluate(evaluator, part)
		if value.IsError() {
			return nil, cause(value)
		}
		if len(e.parts) == 1 {
			return value, nil
		}
		text.WriteString(value.String())
	}
	return exec.AsValue(text.String()), nil
}

func evaluate(e *exec.Evaluator, part nodes.Node) *exec.Value {
	output, ok := part.(*nodes.Output)
	if !ok {
		return exec.AsValue(part.(*nodes.Data).Data.Val)
	}
	if output.Condition == nil {
		return e.Eval(output.Expression)
	}
	switch condition := e.Eval(output.Condition); {
	case condition.IsError():
		return condition
	case condition.IsTrue():
		return e.Eval(output.Expression)
	case output.Alternative == nil:
		return exec.AsValue(errors.New("the condition is false, and there is no else"))
	}
	return e.Eval(output.Alternative)
}

var undefined = regexp.MustCompile(`evaluate name "([^"]*)"|(?:attribute|item) '+(.*?)'+ not found`)

// cause shortens the library's chain of messages where it ends in something undefined.
func cause(value *exec.Value) error {
	if found := undefined.FindStringSubmatch(value.Error()); found != nil {
		return fmt.Errorf("%q is undefined", found[1]+found[2])
	}
	return errors.New(value.Error())
}

// Text returns the node of a text that nothing takes for a number or a template.
func Text(text string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text, Style: yaml.DoubleQuotedStyle}
	if strings.Contains(text, "{{") || strings.Contains(text, "{%") {
		n.Tag = "!unsafe"
	}
	return n
}

func node(v *exec.Value) (*yaml.Node, error) {
	scalar := func(tag, text string) (*yaml.Node, error) {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: tag, Value: text}, nil
	}
	switch {
	case v.IsError():
		return nil, cause(v)
	case v.IsNil():
		return scalar("!!null", "null")
	case v.IsBool():
		return scalar("!!bool", strconv.FormatBool(v.Bool()))
	case v.IsInteger():
		return scalar("!!int", v.String())
	case v.IsFloat():
		return scalar("!!float", v.String())
	case v.IsString():
		return Text(v.String()), nil
	case v.IsList():
		return collection(&yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq"}, v)
	case v.IsDict():
		return collection(&yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}, v)
	}
	return nil, errors.New("the result is no text, number, list or mapping")
}

func collection(n *yaml.Node, v *exec.Value) (*yaml.Node, error) {
	var values []*exec.Value
	v.IterateOrder(func(_, _ int, key, value *exec.Value) bool {
		if values = append(values, key); n.Kind == yaml.MappingNode {
			values = append(values, value)
		}
		return true
	}, func() {}, false, n.Kind == yaml.MappingNode, true)
	for _, value := range values {
		child, err := node(exec.ToValue(value))
		if err != nil {
			return nil, err
		}
		n.Content = append(n.Content, child)
	}
	return n, nil
}
