package jinja

import (
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// Form says where a template is written, which decides how Ansible reads it.
type Form int

// The forms of templates.
const (
	InValue Form = iota // a text in YAML
	InFile              // a file of the module template
	Bare                // an expression without braces, as in when
)

// Options say how a template is read. The zero value is as Ansible reads a text in YAML.
type Options struct {
	Form         Form
	KeepBlocks   bool // trim_blocks: false
	LstripBlocks bool
}

// Scope gives a template what it names, when it gets there. All nodes are typed, and never rendered again.
type Scope interface {
	// Variable returns nil for one that is not defined. An error that wraps UndefinedError counts as that too.
	Variable(name string) (*yaml.Node, error)
	// Lookup runs a lookup plugin. options is a mapping.
	Lookup(plugin string, terms []*yaml.Node, options *yaml.Node) ([]*yaml.Node, error)
	// Include returns the text of a template that another one includes, imports or extends.
	Include(name string) (string, error)
}

// Partial is a Scope whose variables may have undefined items, which fail only where a template uses them.
type Partial interface {
	// Cause returns why an item that Undefined has made is undefined.
	Cause(item *yaml.Node) error
}

// Undefined returns a new undefined item for a variable of a Partial. No result of a template has one.
func Undefined() *yaml.Node { return undefined("an item") }

// Deriver is a Scope that wants to know what a filter or a method makes of a text, which may be a secret.
type Deriver interface{ Derive(from, made string) }

// Omit is the value of the variable omit.
const Omit = "__omit_place_holder__7f3c1a9e5b2d4c68"

// PluginInclude is the plugin of a Lookup that stands for include, import, from or extends.
const PluginInclude = "include"

// UndefinedError is the error for a variable, key or attribute that is not there.
type UndefinedError struct{ Name string }

func (e *UndefinedError) Error() string { return fmt.Sprintf("%q is undefined", e.Name) }

// Error is what is wrong with a template. Line and Column count from 1 in its text; 0 is not known.
type Error struct {
	Line, Column int
	Err          error
}

func (e *Error) Error() string { return e.Err.Error() }

func (e *Error) Unwrap() error { return e.Err }

// Uses is what a template may ask its scope for.
type Uses struct {
	// Variables has a path for each use of a variable that the template does not set itself: the name, and the
	// constant keys after it. a.b['c'][d] is {a, b, c}; a.b.items() and a.b | length are {a, b}.
	Variables []value.Path
	// Words has all attributes and literal texts. They say which variables of hostvars may be meant.
	Words   []string
	Lookups []Lookup
}

// Lookup is a call of lookup, query or q. vars[x] and vars.x are the plugin vars.
type Lookup struct {
	Plugin string
	Terms  []*Template // one expression for each term
}

// Template is parsed once, and may be evaluated by several goroutines.
type Template struct {
	body     *node
	options  Options
	newlines int  // at the end of the source
	mutates  bool // it may change a list or a mapping, so it gets copies
	uses     Uses
}

// Parse reads a template. Its error is an *Error, also for a filter or test that pgrun does not have.
func Parse(source string, o Options) (t *Template, err error) {
	p := &parser{options: o, at: &token{}}
	defer func() {
		if cause := recover(); cause != nil {
			t, err = nil, &Error{Line: p.at.line, Column: p.at.column, Err: caught(cause)}
		}
	}()
	newlines := p.lex(source)
	body := p.template()
	return &Template{body, o, newlines, p.mutates, usesOf(body)}, nil
}

// Uses returns what the template names.
func (t *Template) Uses() Uses { return t.uses }

// Pattern returns the literal text of the result, with * for whatever is computed. It follows ~ and + between texts.
func (t *Template) Pattern() string { return patternOf(t.body) }

// Value returns the result. One expression with nothing around it keeps its type; all else is a text.
func (t *Template) Value(s Scope) (*yaml.Node, error) { return t.evaluate(&run{scope: s}) }

// Render returns the result as a text.
func (t *Template) Render(s Scope) (string, error) {
	n, err := t.Value(s)
	if err != nil {
		return "", err
	}
	if value.IsNull(n) {
		return "", nil
	}
	return Str(n), nil
}

func (t *Template) evaluate(r *run) (n *yaml.Node, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			n, err = nil, &Error{Line: r.at.line, Column: r.at.column, Err: caught(cause)}
		}
	}()
	r.begin(t)
	r.exec(t.body, &frame{})
	switch out := r.out; {
	case out.parts == 0 && t.options.Form != InFile:
		return value.Null(), nil
	case out.parts == 1 && !value.IsText(out.first):
		return out.first, nil
	}
	result := r.out.String()
	return value.Text(result + strings.Repeat("\n", max(0, t.newlines-endingNewlines(result)))), nil
}

func endingNewlines(s string) int { return len(s) - len(strings.TrimRight(s, "\n")) }

// Str writes a typed node as Python's str does.
func Str(n *yaml.Node) string {
	if value.IsText(n) {
		return n.Value
	}
	return repr(n)
}

// Truth reports whether a typed node counts as true in Python.
func Truth(n *yaml.Node) bool {
	switch {
	case value.IsNull(n):
		return false
	case isNumber(n):
		return float(n) != 0
	}
	return len(n.Content) > 0 || n.Value != ""
}
