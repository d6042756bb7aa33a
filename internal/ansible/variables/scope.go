// Package variables evaluates Ansible's variables: by precedence, and each only when a template names it.
package variables

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// deepest bounds templates that call for each other: variables, and files that look themselves up.
const deepest = 100

// TagSource marks a secret whose value the controller has sent beside the tasks.
const TagSource = "!source"

// Scope is the variables that a template sees. It keeps what it has rendered, so it serves one task, or one
// item of its loop, and one goroutine.
type Scope struct {
	// Layers are mappings of typed nodes. Each overrides those before it.
	Layers []*yaml.Node
	// Special is asked for a variable before the layers; nil means that they decide. It may be nil.
	Special func(name string) (*yaml.Node, error)
	// Source returns the value of a secret: !vault, !file and the like. It may be nil.
	Source func(n *yaml.Node) (string, error)
	// Derived is told what a filter has made of a text. It may be nil.
	Derived func(from, made string)
	// Place returns where a node is written, "" if that is not known. It may be nil.
	Place func(n *yaml.Node) string
	// Files are those that lookups and includes read.
	Files Files
	// Templates may be shared by scopes, or nil.
	Templates *Templates

	open     []*yaml.Node // templates that are being rendered
	rendered map[*yaml.Node]rendered
}

type rendered struct {
	node *yaml.Node
	err  error // it is undefined
}

// PlacedError is an error in the template at a place.
type PlacedError struct {
	Place string
	Node  *yaml.Node // nil for a file
	Err   error
}

func (e *PlacedError) Error() string {
	if e.Place == "" {
		return e.Err.Error()
	}
	return e.Place + ": " + e.Err.Error()
}

func (e *PlacedError) Unwrap() error { return e.Err }

// IsUndefined reports whether an error comes from an undefined variable.
func IsUndefined(err error) bool {
	_, is := errors.AsType[*jinja.UndefinedError](err)
	return is
}

// IsSource reports whether a node stands for a secret that is kept elsewhere.
func IsSource(n *yaml.Node) bool {
	return n.Tag == TagSource || !strings.HasPrefix(n.Tag, "!!") && config.IsSource(n)
}

// With returns a scope with more layers on top.
func (s *Scope) With(layers ...*yaml.Node) *Scope {
	inner := *s
	inner.Layers, inner.rendered = slices.Concat(s.Layers, layers), nil
	inner.open = slices.Clip(s.open)
	return &inner
}

// Defined returns a variable as it is written, and its layer; nil if no layer has it.
func (s *Scope) Defined(name string) (n, layer *yaml.Node) {
	for _, layer := range slices.Backward(s.Layers) {
		if n := value.Get(layer, name); n != nil {
			return n, layer
		}
	}
	return nil, nil
}

// Variable returns the value of a variable, nil if it is not defined. With paths, which begin below its name,
// other keys are left out and not rendered.
func (s *Scope) Variable(name string, paths ...value.Path) (*yaml.Node, error) {
	return s.variable(name, paths, nil)
}

// causes has why items are undefined. Where it is nil, an undefined item is an error.
type causes map[*yaml.Node]error

func (c causes) Cause(item *yaml.Node) error { return c[item] }

func (s *Scope) variable(name string, paths []value.Path, missing causes) (*yaml.Node, error) {
	if s.Special != nil {
		n, err := s.Special(name)
		if err != nil {
			return nil, err
		}
		if n != nil {
			return n, nil
		}
	}
	n, _ := s.Defined(name)
	switch {
	case n == nil && name == "omit":
		return value.Text(jinja.Omit), nil
	case n == nil:
		return nil, nil
	case len(paths) > 0:
		n = value.Prune(n, paths)
	}
	return s.render(n, missing)
}

// Render returns a typed node with all its templates rendered, and its secrets as texts. What comes out as omit
// is left out of mappings and lists.
func (s *Scope) Render(n *yaml.Node) (*yaml.Node, error) { return s.render(n, nil) }

func (s *Scope) render(n *yaml.Node, missing causes) (*yaml.Node, error) {
	switch {
	case IsSource(n):
		return s.secret(n)
	case value.IsTemplate(n):
		return s.evaluate(n, jinja.InValue)
	case len(n.Content) == 0:
		return n, nil
	}
	step := 1
	if value.IsMap(n) {
		step = 2
	}
	made := &yaml.Node{Kind: n.Kind, Tag: n.Tag, Content: make([]*yaml.Node, 0, len(n.Content))}
	for entry := range slices.Chunk(n.Content, step) {
		begin := len(made.Content)
		for _, child := range entry {
			child, err := s.item(child, missing)
			if err != nil {
				return nil, err
			}
			made.Content = append(made.Content, child)
		}
		if IsOmit(made.Content[len(made.Content)-1]) {
			made.Content = made.Content[:begin]
		}
	}
	return made, nil
}

// item lets users | map(attribute='name') pass although another key of a user is undefined, as Ansible does.
func (s *Scope) item(n *yaml.Node, missing causes) (*yaml.Node, error) {
	made, err := s.render(n, missing)
	if missing == nil || !IsUndefined(err) {
		return made, err
	}
	made = jinja.Undefined()
	missing[made] = err
	return made, nil
}

// IsOmit reports whether a rendered value asks to be left out.
func IsOmit(n *yaml.Node) bool { return n.Value == jinja.Omit }

// Text is Render for a value that is wanted as a text.
func (s *Scope) Text(n *yaml.Node) (string, error) {
	made, err := s.Render(n)
	if err != nil {
		return "", err
	}
	return jinja.Str(made), nil
}

// Expression evaluates a text without braces, as when has it. One with braces is a template, whose result is not
// evaluated again: a host may have supplied it.
func (s *Scope) Expression(n *yaml.Node) (*yaml.Node, error) {
	if !value.IsText(n) {
		return s.Render(n)
	}
	return s.evaluate(n, ExpressionForm(n))
}

// ExpressionForm returns how Expression reads a text.
func ExpressionForm(n *yaml.Node) jinja.Form {
	if text := strings.TrimSpace(n.Value); strings.HasPrefix(text, "{{") || strings.HasPrefix(text, "{%") {
		return jinja.InValue
	}
	return jinja.Bare
}

func (s *Scope) secret(n *yaml.Node) (*yaml.Node, error) {
	if s.Source == nil {
		return nil, s.placed(n, errors.New("no secret can be read here"))
	}
	text, err := s.Source(n)
	if err != nil {
		return nil, s.placed(n, err)
	}
	return value.Text(text), nil
}

func (s *Scope) evaluate(n *yaml.Node, form jinja.Form) (*yaml.Node, error) {
	if known, ok := s.rendered[n]; ok {
		if known.err != nil {
			return nil, s.placed(n, known.err)
		}
		return known.node, nil
	}
	if slices.Contains(s.open, n) || len(s.open) > deepest {
		return nil, s.placed(n, errors.New("the variable is recursive: its value depends on itself"))
	}
	t, err := s.Templates.Parse(n.Value, jinja.Options{Form: form})
	if err != nil {
		return nil, s.placed(n, err)
	}
	s.open = append(s.open, n)
	made, err := s.Value(t)
	s.open = s.open[:len(s.open)-1]
	if err == nil || IsUndefined(err) { // default and is defined may ask again and again
		s.keep(n, rendered{made, err})
	}
	if err != nil {
		return nil, s.placed(n, err)
	}
	return made, nil
}

func (s *Scope) keep(n *yaml.Node, result rendered) {
	if s.rendered == nil {
		s.rendered = map[*yaml.Node]rendered{}
	}
	s.rendered[n] = result
}

// Derive implements jinja.Deriver.
func (s *Scope) Derive(from, made string) {
	if s.Derived != nil && len(made) >= config.Shortest {
		s.Derived(from, made)
	}
}

// Value evaluates a template that has been parsed.
func (s *Scope) Value(t *jinja.Template) (*yaml.Node, error) {
	return t.Value(named{s, causes{}, t.Uses()})
}

// File renders a template file.
func (s *Scope) File(path string, o jinja.Options) (string, error) {
	if len(s.open) > deepest {
		return "", fmt.Errorf("%s looks itself up without end", s.Files.Shown(path))
	}
	source, err := s.Files.Read(path)
	if err != nil {
		return "", err
	}
	o.Form = jinja.InFile
	t, err := s.Templates.Parse(string(source), o)
	if err != nil {
		return "", s.placedInFile(path, err)
	}
	inner := s.With()
	inner.open = append(inner.open, nil)
	inner.Files = s.Files.Beside(path)
	inner.Layers = slices.Insert(inner.Layers, 0, ofTemplate(path))
	text, err := t.Render(named{inner, causes{}, t.Uses()})
	if err != nil {
		return "", s.placedInFile(path, err)
	}
	return text, nil
}

// ofTemplate returns the variables that only a template file has.
func ofTemplate(path string) *yaml.Node {
	vars := value.Set(value.Map(), "ansible_managed", value.Text("Ansible managed"))
	return value.Set(value.Set(vars, "template_path", value.Text(path)), "template_fullpath", value.Text(path))
}

func (s *Scope) placedInFile(path string, err error) error {
	place := s.Files.Shown(path)
	if at, ok := errors.AsType[*jinja.Error](err); ok && at.Line > 0 {
		place = fmt.Sprintf("%s:%d:%d", place, at.Line, max(at.Column, 1))
	}
	return &PlacedError{Place: place, Err: err}
}

// placed names the innermost template, which is the one to mend, and the outermost, which called for it.
func (s *Scope) placed(n *yaml.Node, err error) error {
	if _, has := errors.AsType[*PlacedError](err); has && len(s.open) > 0 {
		return err
	}
	placed := &PlacedError{Node: n, Err: err}
	if s.Place != nil {
		placed.Place = s.Place(n)
	}
	return placed
}

// named is a scope for one template. Of a mapping it renders only the keys that the template names.
type named struct {
	*Scope
	causes
	uses jinja.Uses
}

func (n named) Variable(name string) (*yaml.Node, error) {
	if slices.ContainsFunc(n.uses.Lookups, func(l jinja.Lookup) bool { return l.Plugin == jinja.PluginInclude }) {
		return n.variable(name, nil, n.causes)
	}
	return n.variable(name, Below(n.uses, name), n.causes)
}

func (n named) Include(name string) (string, error) {
	text, err := n.Files.ReadNamed(FolderTemplates, name)
	return string(text), err
}

// Below returns the paths that a template has below a variable.
func Below(uses jinja.Uses, name string) []value.Path {
	var paths []value.Path
	for _, path := range uses.Variables {
		if path[0] == name {
			paths = append(paths, path[1:])
		}
	}
	return paths
}
