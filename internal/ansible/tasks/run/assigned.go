package run

import (
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
)

// keyIndex finds the keys of a mapping without a search. Others may append to the mapping.
type keyIndex struct {
	mapping *yaml.Node
	places  map[string]int // of the values in its Content
	indexed int
}

// find returns the place of a key's value in the mapping's Content, or 0.
func (x *keyIndex) find(mapping *yaml.Node, name string) int {
	if x.mapping != mapping {
		*x = keyIndex{mapping: mapping, places: map[string]int{}}
	}
	for ; x.indexed < len(mapping.Content); x.indexed += 2 {
		x.places[mapping.Content[x.indexed].Value] = x.indexed + 1
	}
	return x.places[name]
}

func (x *keyIndex) set(mapping *yaml.Node, name string, n *yaml.Node) {
	if at := x.find(mapping, name); at > 0 {
		mapping.Content[at] = n
		return
	}
	mapping.Content = append(mapping.Content, value.Text(name), n)
}

// savepoint is what is needed to take back the variables that a step has set.
type savepoint struct {
	state    tasks.State
	length   int                // of state.Set
	replaced map[int]*yaml.Node // its former values, by their places
}

func (s *step) saveState() {
	s.saved = savepoint{s.state, len(s.state.Set.Node.Content), map[int]*yaml.Node{}}
	s.saved.state.Facts.Node = value.Only(s.state.Facts.Node, func(string) bool { return true })
}

func (s *step) restoreState() {
	s.state, s.assigned = s.saved.state, keyIndex{}
	set := s.state.Set.Node
	set.Content = set.Content[:s.saved.length]
	for at, n := range s.saved.replaced {
		set.Content[at] = n
	}
}

// assignVariable sets a variable of set_fact or register.
func (s *step) assignVariable(name string, n *yaml.Node) {
	set := s.state.Set.Node
	if at := s.assigned.find(set, name); at > 0 && at < s.saved.length && s.saved.replaced[at] == nil {
		s.saved.replaced[at] = set.Content[at]
	}
	s.assigned.set(set, name, n)
}

// findAssigned returns a variable of set_fact or register, or nil.
func (s *step) findAssigned(name string) *yaml.Node {
	if at := s.assigned.find(s.state.Set.Node, name); at > 0 {
		return s.state.Set.Node.Content[at]
	}
	return nil
}
