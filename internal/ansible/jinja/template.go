package jinja

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
)

// Form is the context in which a template appears. It determines how Ansible parses the template.
type Form int

// The forms of templates.
const (
	InValue Form = iota // a string in YAML
	InFile              // a file for the template module
	Bare                // an expression without braces, as in when
)

// Options control how a template is parsed. The zero value matches how Ansible parses a string in YAML.
type Options struct {
	Form         Form
	KeepBlocks   bool // trim_blocks: false
	LstripBlocks bool
	Newline      string // for the line ends of the source; "" means \n
	// The delimiters of tags; "" means Jinja's.
	VariableStart, VariableEnd, BlockStart, BlockEnd, CommentStart, CommentEnd string
}

// Scope supplies variables, lookups and includes to a template on demand. All nodes are typed, and are never rendered
// again.
type Scope interface {
	// Variable returns nil for an undefined variable. An error that wraps UndefinedError also means undefined.
	Variable(name string) (*yaml.Node, error)
	// Lookup runs a lookup plugin. options is a mapping.
	Lookup(plugin string, terms []*yaml.Node, options *yaml.Node) ([]*yaml.Node, error)
	// Include returns the source of a template that another one includes, imports or extends.
	Include(name string) (string, error)
}

// Partial is a Scope whose variables may contain undefined items. These cause an error only if a template uses them.
type Partial interface {
	// Cause returns the reason why an item created by Undefined is undefined.
	Cause(item *yaml.Node) error
}

// Undefined returns a new placeholder for an undefined item of a list or mapping. A [Partial] scope may put such
// placeholders into its variables. The result of a template never contains one.
func Undefined() *yaml.Node { return undefinedNode("an item") }

// UndefinedVariable is like Undefined, for an item with a name.
func UndefinedVariable(name string) *yaml.Node { return undefinedNode(name) }

// Deriver is a Scope that is notified when a filter or method turns one string into another, so that it can mask
// strings derived from a secret.
type Deriver interface{ Derive(from, made string) }

// Omit is the value of the variable omit.
const Omit = "__omit_place_holder__7f3c1a9e5b2d4c68"

// PluginInclude is the Lookup.Plugin value for the tags include, import, from and extends.
const PluginInclude = "include"

// UndefinedError is the error for a missing variable, key or attribute.
type UndefinedError struct{ Name, Hint string }

func (e *UndefinedError) Error() string {
	return cmp.Or(e.Hint, fmt.Sprintf("%q is undefined", e.Name))
}

// LimitError is the error for something that Ansible could evaluate and pgrun cannot. No template can ignore it, since
// the result would differ in silence.
type LimitError struct {
	Why string
	Key string // the key of a mapping, if it was not sent to the host
}

func (e *LimitError) Error() string { return e.Why }

// IsLimit reports whether an error wraps a LimitError.
func IsLimit(err error) bool {
	_, is := errors.AsType[*LimitError](err)
	return is
}

// Fallback returns a string that counts as undefined for "default" and "is defined", and works everywhere else.
func Fallback(text string) *yaml.Node {
	n := stringNode(text)
	n.Anchor = markNoElse
	return n
}

// Format implements Python's % operator for one value.
func Format(format string, v *yaml.Node) (text string, err error) {
	err = catchFailure(func() { text = new(run).percentFormat(format, v) })
	return text, err
}

// Error is an error in a template. Line and Column start at 1; 0 means unknown.
type Error struct {
	Line, Column int
	Err          error
}

func (e *Error) Error() string { return e.Err.Error() }

func (e *Error) Unwrap() error { return e.Err }

// Uses lists what a template may request from its scope.
type Uses struct {
	// Variables lists a path for each use of a variable, except for variables that the template sets itself. A path is the
	// variable's name followed by its constant keys. For example, a.b['c'][d] gives {a, b, c}, and both a.b.items() and
	// a.b | length give {a, b}.
	Variables []value.Path
	// Words lists all attribute names and string literals. They indicate which variables of hostvars may be used.
	Words   []string
	Lookups []Lookup
}

// Lookup is a call of lookup, query or q. vars[x] and vars.x count as calls of the vars plugin.
type Lookup struct {
	Plugin string
	Terms  []*Template // one expression for each term
}

// Template is a parsed template. It is safe for concurrent evaluation.
type Template struct {
	body     *node
	options  Options
	newlines int  // trailing newlines in the source
	mutates  bool // the template may modify a list or mapping, so it gets copies of the variables
	uses     Uses
	unknown  *Error
	blocks   map[string]*node
	former   atomic.Pointer[formerResult]
}

// Parse parses a template. It rejects unsupported filters and tests outside of branches. Every error is an *Error.
func Parse(source string, o Options) (t *Template, err error) {
	p := &parser{options: o, at: &token{}}
	defer func() {
		if cause := recover(); cause != nil {
			t, err = nil, &Error{Line: p.at.line, Column: p.at.column, Err: panicToError(cause)}
		}
	}()
	newlines := p.tokenize(source)
	body := p.parseTemplate()
	t = &Template{body: body, options: o, newlines: newlines, mutates: p.mutates, uses: usesOf(body), blocks: p.blocks}
	if p.lacksBuiltins {
		if certain := findUnknown(body, false); certain != nil {
			return nil, certain
		}
		t.unknown = findUnknown(body, true)
	}
	return t, nil
}

// Uses returns the variables and lookups that the template refers to.
func (t *Template) Uses() Uses { return t.uses }

// Pattern returns a glob that matches the template's result: literal text is kept, and computed parts become *. String
// literals joined with ~ or + count as literal text.
func (t *Template) Pattern() string { return patternOf(t.body) }

// Value evaluates the template. If it is a single expression, the result keeps its type; otherwise it is a string.
func (t *Template) Value(s Scope) (*yaml.Node, error) { return t.evalWith(&run{scope: s}) }

// Render evaluates the template and returns the result as a string.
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

func (t *Template) evalWith(r *run) (n *yaml.Node, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			n, err = nil, &Error{Line: r.at.line, Column: r.at.column, Err: panicToError(cause)}
		}
	}()
	r.initState(t)
	r.execTemplate(t, "", &frame{})
	switch out := r.out; {
	case out.parts == 0 && t.options.Form != InFile:
		return value.Null(), nil
	case out.parts == 1 && (!value.IsText(out.first) || isOmit(out.first) && t.options.Form != InFile):
		return out.first, nil
	}
	result := r.out.String()
	missing := max(0, t.newlines-trailingNewlines(result))
	return value.Text(result + strings.Repeat(cmp.Or(t.options.Newline, "\n"), missing)), nil
}

func trailingNewlines(s string) int { return len(s) - len(strings.TrimRight(s, "\n")) }

// Str formats a typed node as Python's str does.
func Str(n *yaml.Node) string {
	if value.IsText(n) {
		return n.Value
	}
	return repr(n)
}

// Truth reports whether a typed node is truthy in Python.
func Truth(n *yaml.Node) bool {
	switch {
	case value.IsNull(n):
		return false
	case isNumber(n):
		return floatOf(n) != 0
	}
	return len(n.Content) > 0 || n.Value != ""
}
