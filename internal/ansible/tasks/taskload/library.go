// Package taskload loads Ansible tasks, handlers and role directories, and reports everything that pgrun cannot run.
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

// maxTasks limits the number of tasks, which nested imports can multiply.
const maxTasks = 50_000

// Library holds everything that has been loaded for a playbook.
type Library struct {
	Files           *config.Files
	Problems        *config.Problems
	RolesPath       []string
	CollectionsPath []string
	ForcesHandlers  bool     // unless a play sets force_handlers
	Own             []string // the built-in roles, written in Go
	// Given holds the variables that do not depend on a host. Only these are available while the playbook is loaded.
	Given     []*yaml.Node
	Catalog   tasks.Catalog
	Templates variables.Templates
	Tags      []string // the tags of all tasks
	Named     []string // the variables that were read while loading the playbook
	// Unsupported holds, by task ID, what pgrun lacks to run a task. That is an error only if the task is certain to run.
	Unsupported map[int][]config.Problem
	// Omittable holds, by task ID, the parameters that pgrun lacks and whose templates may yield omit.
	Omittable map[int][]Omittable
	// Unhandled holds the entries of notify that name no handler. A task fails only when it notifies one.
	Unhandled map[*yaml.Node]config.Problem
	// Guessing is set while a file is loaded that no task may ever use. All its faults then go to Problems.
	Guessing bool

	tasks         []*tasks.Task
	positions     []config.Pos     // parallel to tasks
	faults        []config.Problem // errors in the tasks currently being loaded
	openTasks     int              // how many tasks and blocks are being loaded
	layers        []*yaml.Node
	sources       []*yaml.Node
	pluginDirs    map[string]bool       // the roles and playbooks that checkPlugins has seen
	pythonModules map[string]string     // by name, the files of their modules
	keys          map[*yaml.Node]string // the key of each node in sources
}

// Omittable is a parameter that is a fault unless its value is omit.
type Omittable struct {
	config.Problem
	Value *yaml.Node
}

// NewLibrary returns an empty Library.
func NewLibrary(files *config.Files, problems *config.Problems) *Library {
	return &Library{
		Files: files, Problems: problems, Catalog: tasks.NewCatalog(), Unsupported: map[int][]config.Problem{},
		Omittable: map[int][]Omittable{}, Unhandled: map[*yaml.Node]config.Problem{},
		pluginDirs: map[string]bool{}, pythonModules: map[string]string{},
	}
}

// Task returns the task with the given ID, or nil.
func (l *Library) Task(id int) *tasks.Task {
	if id < 1 || id > len(l.tasks) {
		return nil
	}
	return l.tasks[id-1]
}

// Pos returns the source position of a task.
func (l *Library) Pos(t *tasks.Task) config.Pos { return l.positions[t.ID-1] }

// Layer returns the set of playbook variables with the given ID, or nil.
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

// Source returns the key that identifies a secret on hosts, and the secret's reference as the user wrote it. n is
// either that reference or the placeholder that hosts receive for it.
func (l *Library) Source(n *yaml.Node) (key string, source *yaml.Node) {
	if n.Tag == variables.TagSource {
		at, _ := strconv.Atoi(n.Value) // StandIn wrote this number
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

// StandIn returns the placeholder that a host receives instead of a secret reference.
func (l *Library) StandIn(n *yaml.Node) *yaml.Node {
	key, _ := l.Source(n)
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: variables.TagSource, Value: key}
}

// toTyped converts a node to the form that is sent to hosts. Each string's LineComment holds its source position.
func (l *Library) toTyped(n *yaml.Node) *yaml.Node {
	made := value.Typed(n, func(made, from *yaml.Node) {
		l.Files.Adopt(made, from)
		if value.IsText(made) {
			made.LineComment = l.Files.Pos(from).String()
		}
		for i, child := range made.Content {
			made.Content[i] = l.replaceSecretRef(child)
		}
	})
	return l.replaceSecretRef(made)
}

func (l *Library) replaceSecretRef(n *yaml.Node) *yaml.Node {
	switch {
	case n.Tag == variables.TagSource, n.Tag == value.TagUnsafe, len(n.Tag) > 1 && n.Tag[1] == '!':
		return n
	case !variables.IsSource(n):
		l.addProblem(n, "%s is not a valid secret reference", n.Tag)
		return value.Null()
	}
	made := l.StandIn(n)
	made.Line, made.Column = n.Line, n.Column
	l.Files.Adopt(made, n)
	return made
}

// derivedString returns a string node for text that was extracted from another node. It keeps that node's source
// position.
func (l *Library) derivedString(text string, from *yaml.Node) *yaml.Node {
	n := value.Written(text)
	n.Line, n.Column, n.LineComment = from.Line, from.Column, l.Files.Pos(from).String()
	if from.Tag == value.TagUnsafe {
		n.Tag = value.TagUnsafe
	}
	l.Files.Adopt(n, from)
	return n
}

func (l *Library) addProblem(n *yaml.Node, format string, args ...any) {
	l.addProblemAt(l.Files.Pos(n), format, args...)
}

func (l *Library) addProblemAt(pos config.Pos, format string, args ...any) {
	l.Problems.Add(pos, "", format, args...)
	l.faults = append(l.faults, config.Problem{Pos: pos, Message: fmt.Sprintf(format, args...)})
}

// addUnsupported reports something that may be valid in Ansible.
func (l *Library) addUnsupported(n *yaml.Node, why string) { l.addUnsupportedAt(l.Files.Pos(n), why) }

func (l *Library) addUnsupportedAt(pos config.Pos, why string) {
	if l.openTasks == 0 || l.Guessing {
		l.addProblemAt(pos, "%s", why)
		return
	}
	l.faults = append(l.faults, config.Problem{Pos: pos, Message: why, Warning: true})
}

// beginTask returns the function that ends the loading of t. If there were faults in between, that function makes t
// fail wherever it would have run.
func (l *Library) beginTask(t *tasks.Task) (end func()) {
	before := len(l.faults)
	l.openTasks++
	return func() {
		if l.openTasks--; len(l.faults) == before {
			return
		}
		var shown config.Problems // hides the values of an encrypted file
		shown.Warn(l.faults[before].Pos, "", "%s", l.faults[before].Message)
		*t = tasks.Task{
			ID: t.ID, At: t.At, Dir: t.Dir, Name: t.Name, Vars: t.Vars, Params: t.Params, Loop: t.Loop, Listen: t.Listen,
			Register: t.Register, Module: tasks.Fail,
			Args:     value.Set(value.Map(), "msg", value.Text(shown.Warnings()[0].String())),
			Keywords: tasks.Keywords{When: t.When, Tags: t.Tags, RunOnce: t.RunOnce, IgnoreErrors: value.Bool(false)},
		}
		for _, fault := range l.faults[before:] {
			if fault.Warning {
				l.Unsupported[t.ID] = append(l.Unsupported[t.ID], fault)
			}
		}
		l.faults = l.faults[:before]
	}
}

// Parse parses a template, and returns an error if pgrun cannot render it.
func (l *Library) Parse(text string, o jinja.Options) (*jinja.Template, error) {
	t, err := l.Templates.Parse(text, o)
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

// checkTemplates reports a problem for each template in n that pgrun cannot render. It returns n.
func (l *Library) checkTemplates(n *yaml.Node) *yaml.Node {
	value.Walk(n, func(n *yaml.Node) {
		if value.IsTemplate(n) {
			l.checkTemplate(n, jinja.InValue)
		}
	})
	return n
}

func (l *Library) checkTemplate(n *yaml.Node, form jinja.Form) {
	if _, err := l.Parse(n.Value, jinja.Options{Form: form}); err != nil {
		l.addUnsupported(n, err.Error())
	}
}

// Early renders a value at load time, before hosts are known. The argument "below" holds additional variables, which
// have lower precedence than those given with -e.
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
		return nil, errors.New(err.Error() + " while the playbook is read: only -e and the play's variables are available " +
			"here")
	}
	return made, err
}
