// Package variables evaluates Ansible variables by precedence. A variable is rendered only when a template uses it.
package variables

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/redact"
)

// maxDepth limits recursion among templates: variables that refer to each other, and template files that render
// themselves through a lookup.
const maxDepth = 100

// TagSource marks a reference to a secret whose value the controller sends separately from the tasks.
const TagSource = "!source"

// Scope holds the variables visible to a template. It caches rendered values, so use it for only one task or loop item,
// and from one goroutine.
type Scope struct {
	// Layers are mappings of typed nodes. Later layers override earlier ones.
	Layers []*yaml.Node
	// Special, if set, is called before the layers are searched. If it returns nil, the layers are used.
	Special func(name string) (*yaml.Node, error)
	// Source resolves a secret reference such as !vault or !file. It may be nil.
	Source func(n *yaml.Node) (string, error)
	// Derived is called with the input and output string of a filter. It may be nil.
	Derived func(from, made string)
	// Place returns the source position of a node, or "" if it is unknown. It may be nil.
	Place func(n *yaml.Node) string
	// RequestKey asks for a variable of hostvars that was not sent, and reports whether it has arrived. It may be nil.
	RequestKey func(name string) bool
	// Conditions are the strings that may be evaluated as conditions, because the user wrote them.
	Conditions map[string]bool
	// RendersKeys makes the keys of mappings templates, which they are not in Ansible.
	RendersKeys bool
	// Managed is the value of ansible_managed, or "" for the default.
	Managed string
	// Files is used by lookups and includes.
	Files Files
	// Templates is a cache that scopes may share. It may be nil.
	Templates *Templates

	rendering []*yaml.Node // templates that are being rendered
	rendered  map[*yaml.Node]rendered
}

type rendered struct {
	node *yaml.Node
	err  error // set if the value is undefined
}

// PlacedError is a template error with its source position.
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

// IsSource reports whether a node is a reference to a secret that is stored elsewhere.
func IsSource(n *yaml.Node) bool {
	return n.Tag == TagSource || !strings.HasPrefix(n.Tag, "!!") && config.IsSource(n)
}

// With returns a scope with additional variables, which override the existing ones.
func (s *Scope) With(layers ...*yaml.Node) *Scope {
	inner := *s
	inner.Layers, inner.rendered = slices.Concat(s.Layers, layers), nil
	inner.rendering = slices.Clip(s.rendering)
	return &inner
}

// Defined returns the unrendered value of a variable and the mapping that defines it, or nil if the variable is
// undefined.
func (s *Scope) Defined(name string) (n, layer *yaml.Node) {
	for _, layer := range slices.Backward(s.Layers) {
		if n := value.Get(layer, name); n != nil {
			return n, layer
		}
	}
	return nil, nil
}

// Variable returns the value of a variable, or nil if it is undefined. If paths are given, only those keys within the
// variable are rendered and returned.
func (s *Scope) Variable(name string, paths ...value.Path) (*yaml.Node, error) {
	return s.renderVariable(name, paths, nil)
}

// causes records why each undefined item is undefined. If the map is nil, an undefined item causes an error instead.
type causes map[*yaml.Node]error

func (c causes) Cause(item *yaml.Node) error { return c[item] }

func (s *Scope) renderVariable(name string, paths []value.Path, missing causes) (*yaml.Node, error) {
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
	return s.renderNode(n, missing)
}

// Render returns n with all templates rendered and all secrets resolved to strings. Values that render as Ansible's
// "omit" are dropped from mappings and lists.
func (s *Scope) Render(n *yaml.Node) (*yaml.Node, error) { return s.renderNode(n, nil) }

// RenderLazily is like Render, but an undefined item of a list or mapping is an error only where a template uses it.
func (s *Scope) RenderLazily(n *yaml.Node) (*yaml.Node, error) { return s.renderNode(n, causes{}) }

func (s *Scope) renderNode(n *yaml.Node, missing causes) (*yaml.Node, error) {
	switch {
	case IsSource(n):
		return s.resolveSecret(n)
	case value.IsTemplate(n):
		return s.evalTemplate(n, jinja.InValue)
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
		if step == 2 && !s.RendersKeys {
			made.Content, entry = append(made.Content, entry[0]), entry[1:]
		}
		for _, child := range entry {
			child, err := s.renderItem(child, missing)
			if err != nil {
				return nil, err
			}
			made.Content = append(made.Content, child)
		}
		if IsOmit(made.Content[len(made.Content)-1]) {
			made.Content = made.Content[:begin]
		}
	}
	return value.CopyWithheld(made, n), nil
}

// renderItem renders an item of a list or mapping. As in Ansible, an undefined item is an error only when it is used.
// For example, "users | map(attribute='name')" works even if another attribute of a user is undefined.
func (s *Scope) renderItem(n *yaml.Node, missing causes) (*yaml.Node, error) {
	made, err := s.renderNode(n, missing)
	if missing == nil || !IsUndefined(err) {
		return made, err
	}
	made = jinja.Undefined()
	missing[made] = err
	return made, nil
}

// IsOmit reports whether a rendered value is the omit placeholder.
func IsOmit(n *yaml.Node) bool { return n.Value == jinja.Omit }

// Text is like Render, but converts the result to a string.
func (s *Scope) Text(n *yaml.Node) (string, error) {
	made, err := s.Render(n)
	if err != nil {
		return "", err
	}
	return jinja.Str(made), nil
}

// Expression evaluates a bare expression, such as a "when" condition. A string with braces is rendered as a template
// instead. The rendered text is never evaluated as an expression, because it may contain data from a host.
func (s *Scope) Expression(n *yaml.Node) (*yaml.Node, error) {
	if !value.IsText(n) {
		return s.Render(n)
	}
	return s.evalTemplate(n, ExpressionForm(n))
}

// ExpressionForm returns how [Scope.Expression] parses n: as a bare expression or as a template.
func ExpressionForm(n *yaml.Node) jinja.Form {
	if text := strings.TrimSpace(n.Value); strings.HasPrefix(text, "{{") || strings.HasPrefix(text, "{%") {
		return jinja.InValue
	}
	return jinja.Bare
}

func (s *Scope) resolveSecret(n *yaml.Node) (*yaml.Node, error) {
	if s.Source == nil {
		return nil, s.withPosition(n, errors.New("secrets cannot be read here"))
	}
	text, err := s.Source(n)
	if err != nil {
		return nil, s.withPosition(n, err)
	}
	return value.Text(text), nil
}

func (s *Scope) evalTemplate(n *yaml.Node, form jinja.Form) (*yaml.Node, error) {
	if known, ok := s.rendered[n]; ok {
		if known.err != nil {
			return nil, s.withPosition(n, known.err)
		}
		return known.node, nil
	}
	if slices.Contains(s.rendering, n) || len(s.rendering) > maxDepth {
		return nil, s.withPosition(n, errors.New("the variable is recursive: its value depends on itself"))
	}
	t, err := s.Templates.Parse(n.Value, jinja.Options{Form: form})
	if err != nil {
		return nil, s.withPosition(n, err)
	}
	s.rendering = append(s.rendering, n)
	made, err := s.Value(t)
	s.rendering = s.rendering[:len(s.rendering)-1]
	if err == nil || IsUndefined(err) { // cache undefined results too: "default" and "is defined" may ask repeatedly
		s.cacheResult(n, rendered{made, err})
	}
	if err != nil {
		return nil, s.withPosition(n, err)
	}
	return made, nil
}

func (s *Scope) cacheResult(n *yaml.Node, result rendered) {
	if s.rendered == nil {
		s.rendered = map[*yaml.Node]rendered{}
	}
	s.rendered[n] = result
}

// Derive implements jinja.Deriver.
func (s *Scope) Derive(from, made string) {
	if s.Derived != nil && len(made) >= redact.MinSecret {
		s.Derived(from, made)
	}
}

// Value evaluates a parsed template.
func (s *Scope) Value(t *jinja.Template) (*yaml.Node, error) {
	for {
		n, err := t.Value(templateScope{s, causes{}, t.Uses()})
		limit, _ := errors.AsType[*jinja.LimitError](err)
		if limit == nil || limit.Key == "" || s.RequestKey == nil || !s.RequestKey(limit.Key) {
			return n, err
		}
		s.rendered = nil
	}
}

// File renders a template file.
func (s *Scope) File(path string, o jinja.Options) (string, error) {
	n, err := s.evalFile(path, o)
	if err != nil {
		return "", err
	}
	return jinja.Str(n), nil
}

// evalFile evaluates a template file. If it is a single expression, the result keeps its type.
func (s *Scope) evalFile(path string, o jinja.Options) (*yaml.Node, error) {
	if len(s.rendering) > maxDepth {
		return nil, fmt.Errorf("%s renders itself recursively through a template lookup", s.Files.Shown(path))
	}
	source, err := s.Files.Read(path)
	if err != nil {
		return nil, err
	}
	o.Form = jinja.InFile
	t, err := s.Templates.Parse(string(source), o)
	if err != nil {
		return nil, s.withFilePosition(path, err)
	}
	inner := s.With()
	inner.rendering = append(inner.rendering, nil)
	inner.Files = s.Files.Beside(path)
	inner.Layers = slices.Insert(inner.Layers, 0, s.templateVars(path))
	n, err := inner.Value(t)
	if err != nil {
		return nil, s.withFilePosition(path, err)
	}
	return n, nil
}

// templateVars returns the variables that exist only in a template file.
func (s *Scope) templateVars(path string) *yaml.Node {
	vars := value.Set(value.Map(), "ansible_managed", value.Written(cmp.Or(s.Managed, "Ansible managed")))
	value.Set(value.Set(vars, "template_destpath", value.Null()), "template_run_date", value.Written("{{ now() }}"))
	return value.Set(value.Set(vars, "template_path", value.Text(path)), "template_fullpath", value.Text(path))
}

func (s *Scope) withFilePosition(path string, err error) error {
	place := s.Files.Shown(path)
	if at, ok := errors.AsType[*jinja.Error](err); ok && at.Line > 0 {
		place = fmt.Sprintf("%s:%d:%d", place, at.Line, max(at.Column, 1))
	}
	return &PlacedError{Place: place, Err: err}
}

// withPosition adds a template's source position to an error. If templates are nested, only the innermost and outermost
// positions are added.
func (s *Scope) withPosition(n *yaml.Node, err error) error {
	if _, has := errors.AsType[*PlacedError](err); has && len(s.rendering) > 0 {
		return err
	}
	placed := &PlacedError{Node: n, Err: err}
	if s.Place != nil {
		placed.Place = s.Place(n)
	}
	return placed
}

// templateScope is the scope of one template. It renders only the mapping keys that the template uses.
type templateScope struct {
	*Scope
	causes
	uses jinja.Uses
}

func (n templateScope) Variable(name string) (*yaml.Node, error) {
	if slices.ContainsFunc(n.uses.Lookups, func(l jinja.Lookup) bool { return l.Plugin == jinja.PluginInclude }) {
		return n.renderVariable(name, nil, n.causes)
	}
	return n.renderVariable(name, Below(n.uses, name), n.causes)
}

func (n templateScope) Include(name string) (string, error) {
	text, err := n.Files.ReadNamed(FolderTemplates, name)
	return string(text), err
}

// Below returns the key paths that a template reads within the named variable. For a.b.c and the name "a", the path is
// b.c.
func Below(uses jinja.Uses, name string) []value.Path {
	var paths []value.Path
	for _, path := range uses.Variables {
		if path[0] == name {
			paths = append(paths, path[1:])
		}
	}
	return paths
}
