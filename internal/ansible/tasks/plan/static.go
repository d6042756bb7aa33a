package plan

import (
	"errors"
	"os"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// tagUnknown marks a loop variable whose items are known only on the host.
const tagUnknown = "!unknown"

var errUnknown = errors.New("the value is known only on the host")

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

// staticScope is a scope with only the values that are known on the controller.
type staticScope struct {
	*variables.Scope
	unknown bool // an unknown value was requested, even if the template swallowed the error
}

func (r *taskScan) newStaticScope(f tasks.Frame) *staticScope {
	s := &staticScope{}
	s.Scope = &variables.Scope{
		Layers: r.orderedLayers(f), Templates: &r.Library.Templates, Files: r.fileFinder(f), Managed: r.Settings.Managed,
		Source: func(n *yaml.Node) (string, error) {
			text, err := r.resolveSecret(n)
			s.unknown = s.unknown || err != nil
			return text, err
		},
		Special: func(name string) (*yaml.Node, error) {
			if r.at.unevaluated || r.isRuntimeVariable(s.Scope, name) {
				s.unknown = true
				return nil, errUnknown
			}
			return nil, nil
		},
	}
	return s
}

func (r *taskScan) fileFinder(f tasks.Frame) variables.Files {
	home, _ := os.UserHomeDir() // on error, paths under ~ are not found
	dir := r.Library.Catalog.Folder(r.task)
	return variables.Files{Store: r.walker, Search: f.Search(dir, r.source.Dir), Folder: dir, Home: home}
}

// isRuntimeVariable reports whether a variable may get its value during the run.
func (r *taskScan) isRuntimeVariable(s *variables.Scope, name string) bool {
	n, layer := s.Defined(name)
	id, numbered := r.ids[layer]
	switch {
	case name == tasks.VarFacts: // defined before the run, but empty
		return true
	case n != nil && !numbered: // a loop or role variable
		return n.Tag == tagUnknown
	case n != nil && (id == tasks.LayerExtra || id == tasks.LayerMagic):
		return false
	}
	return r.host.set[name] || r.host.anySet || strings.HasPrefix(name, tasks.FactPrefix) ||
		strings.HasPrefix(name, tasks.GetentPrefix) ||
		slices.Contains([]string{tasks.VarHostVars, tasks.VarLeader, "play_hosts", "role_names"}, name)
}

// ifKnown returns n, a value evaluated on the controller, if the host is certain to compute the same value. Otherwise
// it returns nil.
func (s *staticScope) ifKnown(n *yaml.Node, err error) *yaml.Node {
	unknown := s.unknown
	if s.unknown = false; err != nil {
		return nil
	}
	if unknown {
		s.Scope = s.With() // drop the cache, which may hold a wrong value
		return nil
	}
	return n
}

// evalConditions evaluates the task's "when" conditions before the run. live means that they may be true, and sure
// means that they are certainly true.
func (r *taskScan) evalConditions(f tasks.Frame) (live, sure bool) {
	sure = true
	for _, condition := range f.When {
		s := r.newStaticScope(f)
		n := s.ifKnown(s.Expression(condition))
		if n != nil && !jinja.Truth(n) {
			return false, false
		}
		sure = sure && n != nil && !value.IsText(n)
	}
	return true, sure
}

// loopItems returns the loop variables for each item of the task, or a single nil if it has no loop.
func (r *taskScan) loopItems() []*yaml.Node {
	loop := r.task.Loop
	if loop == nil {
		return []*yaml.Node{nil}
	}
	if items := r.knownItems(); items != nil && len(items.Content) <= maxItems {
		return items.Content
	}
	r.uncertain = true
	if loop.Lookup == variables.LookupFirstFound || loop.Lookup == variables.LookupFileglob {
		r.guessFiles(r.frame, loop.Lookup)
	}
	return []*yaml.Node{unknownItem(loop)}
}

func (r *taskScan) knownItems() *yaml.Node {
	s := r.newStaticScope(r.at.Enter(r.task))
	items, err := r.task.Loop.Evaluate(s.Scope)
	return s.ifKnown(value.List(items...), err)
}

var expression = regexp.MustCompile(`(?s)\{\{.*?\}\}`)

// toGlob turns a template into a glob. It renders the expressions whose values are known before the run, and replaces
// the others with *.
func (r *taskScan) toGlob(f tasks.Frame, text string) string {
	if strings.Contains(text, "{%") {
		return "*"
	}
	return expression.ReplaceAllStringFunc(text, func(part string) string {
		s := r.newStaticScope(f)
		if n := s.ifKnown(s.Render(value.Written(part))); n != nil {
			return jinja.Str(n)
		}
		t, err := r.Library.Parse(part, jinja.Options{})
		if err != nil {
			return "*"
		}
		return t.Pattern()
	})
}

// resolveArgument returns the value of a task parameter, or "" if it is not set. If the value is not known before the
// run, it returns a glob that matches the possible values.
func (r *taskScan) resolveArgument(f tasks.Frame, names ...string) (text string, exact bool) {
	s, args := r.newStaticScope(f), r.task.Args
	if r.task.MoreArgs != nil {
		more := s.ifKnown(s.Render(r.task.MoreArgs))
		if args = value.Join(more, args); more == nil && value.Get(args, names[0]) == nil {
			return "*", false
		}
	}
	for _, name := range names {
		if written := value.Get(args, name); written != nil {
			if n := s.ifKnown(s.Render(written)); n != nil {
				return strings.TrimPrefix(n.Value, jinja.Omit), true
			}
			return r.toGlob(f, written.Value), false
		}
	}
	return "", true
}

// scanDebugVar handles a debug task whose var is a template: the rendered value is the name of a variable.
func (r *taskScan) scanDebugVar(f tasks.Frame) {
	if value.IsTemplate(value.Get(r.task.Args, "var")) {
		if name, exact := r.resolveArgument(f, "var"); exact {
			r.scanVariable(strings.Split(name, "."))
		}
	}
}
