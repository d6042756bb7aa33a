package module

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

// Path is a parameter in which environment variables, ~ and ~user are expanded.
type Path string

// Patterns is a list parameter in which an empty string is one empty pattern: no pattern at all would match everything.
type Patterns []string

// Mode is a permissions parameter: octal digits or a symbolic chmod mode. A YAML integer is converted to octal digits.
type Mode string

// Fault is an error in a parameter.
type Fault struct {
	Node *yaml.Node // the parameter's key or value; nil if the parameter is missing
	Err  error
}

func (f *Fault) Error() string { return f.Err.Error() }

func (f *Fault) Unwrap() error { return f.Err }

// parameter is a field with a tag: `param:"path|dest,required" choices:"a,b"`.
type parameter struct {
	names    []string
	required bool
	choices  []string
	field    reflect.Value
}

func parametersOf(m Module) []parameter { return listParameters(reflect.ValueOf(m).Elem()) }

func listParameters(v reflect.Value) []parameter {
	var list []parameter
	for _, field := range reflect.VisibleFields(v.Type()) {
		if tag, ok := field.Tag.Lookup("param"); ok {
			names, required := strings.CutSuffix(tag, ",required")
			choices := strings.FieldsFunc(field.Tag.Get("choices"), func(r rune) bool { return r == ',' })
			list = append(list, parameter{strings.Split(names, "|"), required, choices, v.FieldByIndex(field.Index)})
		}
	}
	return list
}

// Parameters returns the names of a module's parameters, with their aliases.
func (s Spec) Parameters() []string {
	return lists.FlatMap(parametersOf(s.New()), func(p parameter) []string { return p.names })
}

// RejectParameter returns the error for a parameter that the module lacks.
func (s Spec) RejectParameter(name string) error {
	return fmt.Errorf("pgrun's %s has no parameter %q%s", s.Names[0], name, spelling.TypoOrKnown(name, s.Parameters()))
}

// Check validates parameters that have not been rendered yet. complete means that no parameters will be added later.
func (s Spec) Check(args *yaml.Node, complete bool) []*Fault {
	_, faults := s.decodeArgs(args, decoder{unrendered: true, partial: !complete})
	return faults
}

// Decode fills a new module struct with rendered parameters, converting them by Ansible's rules. Each Path goes through
// expand, unless that is nil.
//
// Each struct field has the tag `param:"name|alias,required"`, and may have `choices:"a,b"`. A field is a scalar (a
// string type, bool, int or float64), a slice of scalars, a pointer to a scalar, a map[string]string or a *yaml.Node. A
// pointer stays nil if its parameter is not given. Structs may be embedded, or be the items of a slice.
func (s Spec) Decode(args *yaml.Node, expand func(path string) string) (Module, error) {
	m, faults := s.decodeArgs(args, decoder{expand: expand})
	if len(faults) > 0 {
		return nil, faults[0]
	}
	return m, nil
}

type decoder struct {
	unrendered bool // values may still be templates
	partial    bool // more parameters may be added later
	expand     func(path string) string
}

func (s Spec) decodeArgs(args *yaml.Node, d decoder) (Module, []*Fault) {
	m := s.New()
	list := parametersOf(m)
	given := make([]bool, len(list))
	var faults []*Fault
	later := d.partial
	for key, n := range value.Pairs(args) {
		at := slices.IndexFunc(list, func(p parameter) bool { return slices.Contains(p.names, key.Value) })
		switch {
		case at < 0:
			faults = append(faults, &Fault{key, s.RejectParameter(key.Value)})
			continue
		case value.IsNull(n):
			continue
		case d.unrendered && Computed(n):
			later = true
		default:
			if err := d.setParameter(list[at], n); err != nil {
				faults = append(faults, &Fault{n, fmt.Errorf("%s: %w", key.Value, err)})
			}
		}
		given[at] = true
	}
	if len(faults) > 0 || d.partial {
		return m, faults
	}
	return m, s.checkComplete(m, list, given, later)
}

// checkComplete reports missing or conflicting parameters.
func (s Spec) checkComplete(m Module, list []parameter, given []bool, later bool) []*Fault {
	for at, p := range list {
		if p.required && !given[at] {
			return []*Fault{{Err: fmt.Errorf("%s needs the parameter %s", s.Names[0], p.names[0])}}
		}
	}
	if v, ok := m.(interface{ Validate() error }); ok && !later {
		if err := v.Validate(); err != nil {
			return []*Fault{{Err: err}}
		}
	}
	return nil
}

// Computed reports whether a value contains a template or a secret.
func Computed(n *yaml.Node) bool {
	secret := !strings.HasPrefix(n.Tag, "!!") && n.Tag != value.TagUnsafe
	return secret || value.IsTemplate(n) || slices.ContainsFunc(n.Content, Computed)
}

func (d decoder) setParameter(p parameter, n *yaml.Node) error {
	if len(p.choices) > 0 && n.Kind == yaml.ScalarNode && !slices.Contains(p.choices, n.Value) {
		// YAML parses yes as true, so match booleans by value.
		at := slices.IndexFunc(p.choices, func(choice string) bool {
			yes, ok := value.Boolean(value.Text(choice))
			return ok && n.Tag == value.TagBool && strconv.FormatBool(yes) == n.Value
		})
		if at < 0 {
			return fmt.Errorf("must be one of %s, not %q", strings.Join(p.choices, ", "), n.Value)
		}
		n = value.Text(p.choices[at])
	}
	return d.setField(p.field, n)
}

func (d decoder) setField(field reflect.Value, n *yaml.Node) error {
	switch {
	case field.Type() == reflect.TypeFor[*yaml.Node]():
		field.Set(reflect.ValueOf(n))
	case field.Kind() == reflect.Pointer:
		field.Set(reflect.New(field.Type().Elem()))
		return d.setField(field.Elem(), n)
	case field.Kind() == reflect.Slice:
		return d.setList(field, n)
	case field.Kind() == reflect.Map:
		return setMap(field, n)
	case field.Kind() == reflect.Struct:
		return d.setStruct(field, n)
	case n.Kind != yaml.ScalarNode:
		return errors.New("must be a single value, not a list or a mapping")
	case field.Kind() == reflect.String:
		field.SetString(d.toString(field.Type(), n))
	default:
		return setNumber(field, n)
	}
	return nil
}

func (d decoder) setList(field reflect.Value, n *yaml.Node) error {
	items := n.Content
	switch {
	case value.IsMap(n):
		return errors.New("must be a list, not a mapping")
	case value.IsText(n) && (n.Value != "" || field.Type() == reflect.TypeFor[Patterns]()):
		items = value.Texts(strings.Split(n.Value, ",")).Content
	case n.Kind == yaml.ScalarNode && n.Value != "":
		items = []*yaml.Node{n}
	}
	field.Set(reflect.MakeSlice(field.Type(), len(items), len(items)))
	for at, item := range items {
		if err := d.setField(field.Index(at), item); err != nil {
			return fmt.Errorf("item %d %w", at+1, err)
		}
	}
	return nil
}

func (d decoder) setStruct(field reflect.Value, n *yaml.Node) error {
	if !value.IsMap(n) {
		return errors.New("must be a mapping")
	}
	list := listParameters(field)
	for key, item := range value.Pairs(n) {
		at := slices.IndexFunc(list, func(p parameter) bool { return slices.Contains(p.names, key.Value) })
		if at < 0 {
			return fmt.Errorf("has the unknown key %q", key.Value)
		}
		if value.IsNull(item) {
			continue
		}
		if err := d.setParameter(list[at], item); err != nil {
			return fmt.Errorf("%s: %w", key.Value, err)
		}
	}
	return nil
}

func setMap(field reflect.Value, n *yaml.Node) error {
	if !value.IsMap(n) {
		return errors.New("must be a mapping")
	}
	texts := map[string]string{}
	for key, item := range value.Pairs(n) {
		texts[key.Value] = jinja.Str(item)
	}
	field.Set(reflect.ValueOf(texts).Convert(field.Type()))
	return nil
}

func setNumber(field reflect.Value, n *yaml.Node) error {
	if field.Kind() == reflect.Bool {
		yes, ok := value.Boolean(n)
		if !ok {
			return fmt.Errorf("must be true or false, not %q", n.Value)
		}
		field.SetBool(yes)
		return nil
	}
	number, err := strconv.ParseFloat(strings.TrimSpace(n.Value), 64)
	switch {
	case err != nil:
		return fmt.Errorf("must be a number, not %q", n.Value)
	case field.CanFloat():
		field.SetFloat(number)
	case number != float64(int64(number)):
		return fmt.Errorf("must be an integer, not %q", n.Value)
	default:
		field.SetInt(int64(number))
	}
	return nil
}

func (d decoder) toString(of reflect.Type, n *yaml.Node) string {
	switch {
	case of == reflect.TypeFor[Mode]() && n.Tag == value.TagInt:
		number, _ := strconv.Atoi(n.Value) // a typed integer always parses
		return fmt.Sprintf("%04o", number)
	case of == reflect.TypeFor[Path]() && d.expand != nil:
		return d.expand(n.Value)
	}
	return jinja.Str(n)
}
