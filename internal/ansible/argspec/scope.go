package argspec

import (
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
)

// ErrUnchecked is the error of a scope for a value that a check must leave alone.
var ErrUnchecked error = &jinja.LimitError{Why: "the value is not checked"}

// CheckScope returns the faults of the variables that options name, and of provided, which overrides them. Neither is
// rendered yet. A check has no effect: it reads no file and runs no command. What cannot be rendered passes, since
// that is an error only where a task uses it.
func CheckScope(s *variables.Scope, options, provided *yaml.Node) []Fault {
	s = s.With()
	s.Files.Store, s.RequestKey = closedStore{}, nil
	arguments := value.Map()
	for name := range value.Pairs(options) {
		if n := readVariable(s, name.Value); n != nil {
			value.Set(arguments, name.Value, n)
		}
	}
	if provided != nil {
		if provided = renderKnown(s, provided); isUnknown(provided) {
			return nil
		}
		arguments.Content = append(value.Only(arguments, func(name string) bool {
			return value.Get(provided, name) == nil
		}).Content, provided.Content...)
	}
	return Check(renderKnown(s, options), arguments)
}

func readVariable(s *variables.Scope, name string) *yaml.Node {
	special, err := s.Special(name)
	if err != nil {
		return Unknown()
	}
	written, _ := s.Defined(name)
	if special != nil || written == nil {
		return special
	}
	if n := renderKnown(s, written); !variables.IsOmit(n) {
		return n
	}
	return nil
}

// renderKnown renders each part of a value by itself, so that a secret in a list does not hide the rest.
func renderKnown(s *variables.Scope, n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.ScalarNode || variables.IsSource(n) {
		made, err := s.Render(n)
		if err != nil {
			return Unknown()
		}
		return made
	}
	made := *n
	made.Content = nil
	for key, item := range value.Pairs(n) {
		if item = renderKnown(s, item); !variables.IsOmit(item) {
			made.Content = append(made.Content, key, item)
		}
	}
	for _, item := range itemsOf(n) {
		if item = renderKnown(s, item); !variables.IsOmit(item) {
			made.Content = append(made.Content, item)
		}
	}
	return &made
}

// closedStore ends the evaluation of every template that looks at the controller. Where a method has no error to
// return, it panics, which is how package jinja passes on failures.
type closedStore struct{}

func (closedStore) Exists(string) bool                   { panic(ErrUnchecked) }
func (closedStore) Read(string) ([]byte, error)          { panic(ErrUnchecked) }
func (closedStore) Glob(string) []string                 { panic(ErrUnchecked) }
func (closedStore) Getenv(string) (string, bool)         { panic(ErrUnchecked) }
func (closedStore) Request([]string, bool) error         { return ErrUnchecked }
func (closedStore) Probe(string, string) (string, error) { return "", ErrUnchecked }
