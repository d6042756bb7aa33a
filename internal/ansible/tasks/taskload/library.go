// Package taskload reads Ansible's tasks, handlers and role folders, and reports all that pgrun cannot run.
package taskload

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"
)

// mostTasks bounds imports, which can multiply.
const mostTasks = 50_000

// Library is what has been read for a playbook.
type Library struct {
	Files     *config.Files
	Problems  *config.Problems
	RolesPath []string
	Own       []string // the roles that are written in Go
	// Given are the variables that count while a playbook is read: those that no host is needed for.
	Given     []*yaml.Node
	Catalog   tasks.Catalog
	Templates variables.Templates
	Tags      []string // of all tasks
	Named     []string // the variables that were read while the playbook was

	tasks   []*tasks.Task
	places  []config.Pos // of the tasks
	faults  []string     // of the tasks that are being read
	layers  []*yaml.Node
	sources []*yaml.Node
	keys    map[*yaml.Node]string // of the sources
}

// NewLibrary returns an empty one.
func NewLibrary(files *config.Files, problems *config.Problems) *Library {
	return &Library{Files: files, Problems: problems, Catalog: tasks.NewCatalog()}
}

// Task returns the task of an ID, or nil.
func (l *Library) Task(id int) *tasks.Task {
	if id < 1 || id > len(l.tasks) {
		return nil
	}
	return l.tasks[id-1]
}

// Pos returns where a task is written.
func (l *Library) Pos(t *tasks.Task) config.Pos { return l.places[t.ID-1] }

// Layer returns the variables of a layer of the playbook, or nil.
func (l *Library) Layer(id tasks.Layer) *yaml.Node {
	if id < 1 || int(id) > len(l.layers) {
		return nil
	}
	return l.layers[id-1]
}

func (l *Library) addLayer(vars *yaml.Node) tasks.Layer {
	if vars == nil || len(vars.Content) == 0 {
		return 0
	}
	l.layers = append(l.layers, vars)
	return tasks.Layer(len(l.layers))
}

// Source returns the key of a secret, and the node that says where it comes from.
func (l *Library) Source(n *yaml.Node) (key string, source *yaml.Node) {
	if n.Tag == variables.TagSource {
		at, _ := strconv.Atoi(n.Value) // StandIn has written it
		return n.Value, l.sources[at]
	}
	if l.keys == nil {
		l.keys = map[*yaml.Node]string{}
	}
	if l.keys[n] == "" {
		l.keys[n], l.sources = strconv.Itoa(len(l.sources)), append(l.sources, n)
	}
	return l.keys[n], n
}

// StandIn returns what a host gets in the place of a source.
func (l *Library) StandIn(n *yaml.Node) *yaml.Node {
	key, _ := l.Source(n)
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: variables.TagSource, Value: key}
}

// typed returns a node as a host gets it. The comment of a text is its place.
func (l *Library) typed(n *yaml.Node) *yaml.Node {
	made := value.Typed(n, func(made, from *yaml.Node) {
		l.Files.Adopt(made, from)
		if value.IsText(made) {
			made.LineComment = l.Files.Pos(from).String()
		}
		for i, child := range made.Content {
			made.Content[i] = l.sourced(child)
		}
	})
	return l.sourced(made)
}

func (l *Library) sourced(n *yaml.Node) *yaml.Node {
	switch {
	case n.Tag == variables.TagSource, n.Tag == value.TagUnsafe, len(n.Tag) > 1 && n.Tag[1] == '!':
		return n
	case !variables.IsSource(n):
		l.problem(n, "%s is not written as the source of a secret is", n.Tag)
		return value.Null()
	}
	made := l.StandIn(n)
	made.Line, made.Column = n.Line, n.Column
	l.Files.Adopt(made, n)
	return made
}

// made returns a text that stands for a part of a node.
func (l *Library) made(text string, from *yaml.Node) *yaml.Node {
	n := value.Written(text)
	n.Line, n.Column, n.LineComment = from.Line, from.Column, l.Files.Pos(from).String()
	if from.Tag == value.TagUnsafe {
		n.Tag = value.TagUnsafe
	}
	l.Files.Adopt(n, from)
	return n
}

func (l *Library) problem(n *yaml.Node, format string, args ...any) {
	l.problemAt(l.Files.Pos(n), format, args...)
}

func (l *Library) problemAt(pos config.Pos, format string, args ...any) {
	l.Problems.Add(pos, "", format, args...)
	l.faults = append(l.faults, pos.String()+": "+fmt.Sprintf(format, args...))
}

// failIfFaulty makes a task fail if there have been more than so many faults. A run can begin with such a task only
// in a file that a computed name may mean.
func (l *Library) failIfFaulty(t *tasks.Task, before int) {
	if len(l.faults) > before {
		*t = tasks.Task{
			ID: t.ID, At: t.At, Dir: t.Dir, Keywords: tasks.Keywords{When: t.When, Tags: t.Tags},
			Module: tasks.Fail, Args: value.Set(value.Map(), "msg", value.Text(l.faults[before])),
		}
		l.faults = l.faults[:before]
	}
}

// Parse returns a template, or why pgrun cannot render it.
func (l *Library) Parse(text string, form jinja.Form) (*jinja.Template, error) {
	t, err := l.Templates.Parse(text, jinja.Options{Form: form})
	if err != nil {
		return nil, err
	}
	for _, lookup := range t.Uses().Lookups {
		if lookup.Plugin == jinja.PluginInclude {
			continue
		}
		if _, err := variables.Plugin(lookup.Plugin); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// checked returns a typed node, and reports its templates that cannot be rendered.
func (l *Library) checked(n *yaml.Node) *yaml.Node {
	value.Walk(n, func(n *yaml.Node) {
		if value.IsTemplate(n) {
			l.check(n, jinja.InValue)
		}
	})
	return n
}

func (l *Library) check(n *yaml.Node, form jinja.Form) {
	if _, err := l.Parse(n.Value, form); err != nil {
		l.problem(n, "%v", err)
	}
}

// Early renders what must be known before there are hosts. below are variables that -e overrides.
func (l *Library) Early(n *yaml.Node, dir string, below ...*yaml.Node) (*yaml.Node, error) {
	s := &variables.Scope{
		Layers: slices.Concat(below, l.Given), Templates: &l.Templates,
		Files: variables.Files{Store: variables.Disk{Files: l.Files}, Search: []string{dir}, Folder: variables.FolderFiles},
		Special: func(name string) (*yaml.Node, error) {
			l.Named = append(l.Named, name)
			return nil, nil
		},
	}
	made, err := s.Render(n)
	if variables.IsUndefined(err) {
		return nil, errors.New(err.Error() + " while the playbook is read: only -e and the play's variables count here")
	}
	return made, err
}
