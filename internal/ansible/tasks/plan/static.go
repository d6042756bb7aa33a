package plan

import (
	"errors"
	"os"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// tagUnknown marks a variable of a loop whose items only the host knows.
const tagUnknown = "!unknown"

var errUnknown = errors.New("only the host will know")

func unknownItem(loop *tasks.Loop) *yaml.Node {
	if loop == nil {
		return nil
	}
	vars := value.Map()
	for _, name := range loop.Names() {
		value.Set(vars, name, &yaml.Node{Kind: yaml.ScalarNode, Tag: tagUnknown})
	}
	return vars
}

// static is a scope with what the controller knows.
type static struct {
	*variables.Scope
	unknown bool // something else was asked for, even if the template has swallowed the error
}

func (r *reading) static(f tasks.Frame) *static {
	s := &static{}
	s.Scope = &variables.Scope{
		Layers: r.layers(f), Templates: &r.Library.Templates, Files: r.finder(f),
		Source: func(n *yaml.Node) (string, error) {
			text, err := r.secret(n)
			s.unknown = s.unknown || err != nil
			return text, err
		},
		Special: func(name string) (*yaml.Node, error) {
			if r.at.blind || r.computed(s.Scope, name) {
				s.unknown = true
				return nil, errUnknown
			}
			return nil, nil
		},
	}
	return s
}

func (r *reading) finder(f tasks.Frame) variables.Files {
	home, _ := os.UserHomeDir() // without one, no file is found below ~
	folder := r.Library.Catalog.Folder(r.task)
	return variables.Files{Store: r.walker, Search: f.Search(folder, r.source.Dir), Folder: folder, Home: home}
}

// computed reports whether the run may give a variable its value.
func (r *reading) computed(s *variables.Scope, name string) bool {
	n, layer := s.Defined(name)
	id, numbered := r.ids[layer]
	switch {
	case n != nil && !numbered: // of a loop or a role
		return n.Tag == tagUnknown
	case n != nil && (id == tasks.LayerExtra || id == tasks.LayerMagic):
		return false
	}
	return r.host.set[name] || r.host.anySet || strings.HasPrefix(name, tasks.FactPrefix) ||
		name == tasks.VarHostVars || name == tasks.VarLeader || name == "play_hosts"
}

// known returns the result of an evaluation if it is sure to be the host's, and else nil.
func (s *static) known(n *yaml.Node, err error) *yaml.Node {
	unknown := s.unknown
	if s.unknown = false; err != nil {
		return nil
	}
	if unknown {
		s.Scope = s.With() // it may have kept a wrong value
		return nil
	}
	return n
}

// decide says whether the conditions may hold, and whether they are sure to.
func (r *reading) decide(f tasks.Frame) (live, sure bool) {
	sure = true
	for _, condition := range f.When {
		s := r.static(f)
		n := s.known(s.Expression(condition))
		if n != nil && !jinja.Truth(n) {
			return false, false
		}
		sure = sure && n != nil
	}
	return true, sure
}

// items returns the variables of each item of the task's loop; one nil without a loop.
func (r *reading) items() []*yaml.Node {
	loop := r.task.Loop
	if loop == nil {
		return []*yaml.Node{nil}
	}
	if items := r.knownItems(); items != nil && len(items.Content) <= mostItems {
		return items.Content
	}
	r.unsure = true
	if loop.Lookup == variables.LookupFirstFound || loop.Lookup == variables.LookupFileglob {
		r.guess(r.frame, loop.Lookup)
	}
	return []*yaml.Node{unknownItem(loop)}
}

func (r *reading) knownItems() *yaml.Node {
	s := r.static(r.at.Enter(r.task))
	items, err := r.task.Loop.Evaluate(s.Scope)
	return s.known(value.List(items...), err)
}

var expression = regexp.MustCompile(`(?s)\{\{.*?\}\}`)

// pattern returns a text with the expressions that are known in their place, and * for the others.
func (r *reading) pattern(f tasks.Frame, text string) string {
	if strings.Contains(text, "{%") {
		return "*"
	}
	return expression.ReplaceAllStringFunc(text, func(part string) string {
		s := r.static(f)
		if n := s.known(s.Render(value.Written(part))); n != nil {
			return jinja.Str(n)
		}
		t, err := r.Library.Parse(part, jinja.InValue)
		if err != nil {
			return "*"
		}
		return t.Pattern()
	})
}

// argument returns a parameter of the task, or else a pattern for it. It is "" if the task has none.
func (r *reading) argument(f tasks.Frame, names ...string) (text string, exact bool) {
	s, args := r.static(f), r.task.Args
	if r.task.MoreArgs != nil {
		more := s.known(s.Render(r.task.MoreArgs))
		if args = value.Join(more, args); more == nil && value.Get(args, names[0]) == nil {
			return "*", false
		}
	}
	for _, name := range names {
		if written := value.Get(args, name); written != nil {
			if n := s.known(s.Render(written)); n != nil {
				return strings.TrimPrefix(n.Value, jinja.Omit), true
			}
			return r.pattern(f, written.Value), false
		}
	}
	return "", true
}

// debugged follows a debug whose var is computed: the result is the name of a variable.
func (r *reading) debugged(f tasks.Frame) {
	if value.IsTemplate(value.Get(r.task.Args, "var")) {
		if name, exact := r.argument(f, "var"); exact {
			r.variable(strings.Split(name, "."))
		}
	}
}
