// Package tasks defines the Ansible task types shared by the controller and the workers. Package taskload loads tasks,
// package plan determines what each host needs for them, and package run executes them in the worker.
package tasks

import (
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// Play holds the tasks of a play.
type Play struct {
	Root     *Task // Root holds the play's keywords, and Root.Block holds the play's steps
	Handlers []*Task
	// Variable layers visible to all tasks of the play.
	Defaults, Vars, RoleVars []Layer
	ForceHandlers            bool

	Name                    string
	RoleNames, Dependencies []string // without those that are included at run time
}

// Layer identifies a mapping of variables; 0 means none.
type Layer int

// The layers that come from the inventory. A playbook's layers are numbered from 1.
const (
	LayerInventory Layer = -1 - iota
	LayerExtra
	LayerMagic
)

// Task is a task or a block of tasks. Imports and roles are represented as blocks. All nodes are typed; a node is nil
// if the playbook does not set it.
type Task struct {
	ID   int
	At   string // file:line:col
	Dir  string // the directory of that file
	Name *yaml.Node
	Keywords
	Vars, Params Layer

	Module    string     // the short name; "" for a block
	Args      *yaml.Node // a mapping
	MoreArgs  *yaml.Node // a template that yields a mapping
	Defaulted []string   // the keys of Args that come from module_defaults
	Loop      *Loop
	Register  string
	Listen    []string
	Apply     Keywords // keywords that an include applies to its tasks
	Show      bool     // show the result as the step's output
	PlayVars  bool     // an include_vars generated from a vars_files entry

	Until, ChangedWhen, FailedWhen []*yaml.Node
	Retries, Delay                 *yaml.Node

	Imported              bool // a block that stands for import_tasks
	Role                  *Role
	Block, Rescue, Always []*Task
}

// Keywords are what a task inherits from its blocks, its role and its play.
type Keywords struct {
	When, Environment, Notify []*yaml.Node
	ModuleDefaults            []*yaml.Node // mappings from the short name of a module to parameters
	Tags                      []string

	Become, BecomeUser, CheckMode, DelegateTo, Diff *yaml.Node
	IgnoreErrors, NoLog, Timeout                    *yaml.Node
	// These determine where hosts wait for each other, so they cannot be templates.
	RunOnce, AnyErrorsFatal, Linear, Throttle *yaml.Node
}

// Loop holds loop or with_*, and loop_control.
type Loop struct {
	Items         *yaml.Node
	Lookup        string // the lookup plugin of with_*
	Var, IndexVar string
	Label, Pause  *yaml.Node
	Extended      bool
}

// Role is a role loaded from a directory.
type Role struct {
	Name, Path     string
	Defaults, Vars []Layer
	Collection     string
	// Identity is the same for the entries that count as one role, which runs once on a host unless Repeats is set.
	Identity     int
	Repeats      bool
	IsDependency bool
	// Included is set if the role is reached through an include. Its handlers come when that include runs.
	Included bool
	Handlers int // the ID of its block in Play.Handlers
}

// FullName returns the name of a role with that of its collection.
func (r *Role) FullName() string { return strings.TrimPrefix(r.Collection+"."+r.Name, ".") }

// FindHandlers returns the block of a role's handlers, or nil.
func (p *Play) FindHandlers(role *Role) *Task {
	found, _ := lists.Find(p.Handlers, func(t *Task) bool { return t.ID == role.Handlers })
	return found
}

// WithDefaults returns the task with the parameters of module_defaults. f includes the task's own keywords.
func (t *Task) WithDefaults(f Frame) *Task {
	if len(f.ModuleDefaults) == 0 {
		return t
	}
	all := value.Join(f.ModuleDefaults...)
	backend := map[string]string{"package": "apt", "service": "systemd"}[t.Module]
	if strings.HasPrefix(t.Module, "postgresql_") {
		backend = GroupPostgreSQL
	}
	merged := *t
	merged.Args = value.Only(value.Join(value.Get(all, backend), value.Get(all, t.Module)), func(name string) bool {
		return value.Get(t.Args, name) == nil
	})
	for key := range value.Pairs(merged.Args) {
		merged.Defaulted = append(merged.Defaulted, key.Value)
	}
	merged.Args.Content = append(merged.Args.Content, t.Args.Content...)
	return &merged
}

// GroupPostgreSQL stands for all PostgreSQL modules in module_defaults.
const GroupPostgreSQL = "group/community.postgresql.all"

// Includes reports whether the task is a dynamic include, whose tasks are chosen at run time.
func (t *Task) Includes() bool { return t.Module == IncludeTasks || t.Module == IncludeRole }

// ComputesNames reports whether any parameter name of the task comes from a template.
func (t *Task) ComputesNames() bool {
	for key := range value.Pairs(t.Args) {
		if value.IsTemplate(key) {
			return true
		}
	}
	return t.MoreArgs != nil
}

// IsExpression reports whether a parameter is a bare expression, written without braces.
func (t *Task) IsExpression(parameter string, n *yaml.Node) bool {
	return t.Module == Assert && parameter == "that" || t.Module == Debug && parameter == "var" && !value.IsTemplate(n)
}

// Children returns the tasks of a block.
func (t *Task) Children() []*Task { return slices.Concat(t.Block, t.Rescue, t.Always) }

// Yes reports whether a keyword is set to the literal true. It does not render templates.
func Yes(keyword *yaml.Node) bool { return keyword != nil && keyword.Value == "true" }
