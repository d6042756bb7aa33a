package variables

import (
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
)

// ShareRendered lets templates read variables that need no rendering as they are, not as copies. find returns such a
// variable or nil; it counts unless a later layer overrides it. The scope must have a Special.
func (s *Scope) ShareRendered(find func(name string) *yaml.Node) {
	special := s.Special
	s.Special = func(name string) (*yaml.Node, error) {
		if n := find(name); n != nil && s.rendersWithoutLookups() {
			if defined, _ := s.Defined(name); defined == n {
				return n, nil
			}
		}
		return special(name)
	}
}

// rendersWithoutLookups reports whether it is s that asks for a variable. A lookup may make a scope with more layers,
// which has the same Special.
func (s *Scope) rendersWithoutLookups() bool {
	if len(s.rendering) == 0 {
		return false
	}
	t, err := s.Templates.Parse(s.rendering[len(s.rendering)-1].Value, jinja.Options{})
	return err == nil && len(t.Uses().Lookups) == 0
}
