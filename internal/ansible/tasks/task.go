// Package tasks defines the Ansible task types shared by the controller and the workers. Package taskload loads tasks,
// package plan determines what each host needs for them, and package run executes them in the worker.
package tasks

import (
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// Play holds the tasks of a play.
type Play struct {
	Root     *Task // Root holds the play's keywords, and Root.Block holds the play's steps
	Handlers []*Task
	// Variable layers visible to all tasks of the play.
	Defaults, Vars, RoleVars []Layer
	ForceHandlers            bool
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

	Module   string     // the short name; "" for a block
	Args     *yaml.Node // a mapping
	MoreArgs *yaml.Node // a template that yields a mapping
	Loop     *Loop
	Register string
	Listen   []string
	Apply    Keywords // keywords that an include applies to its tasks
	Show     bool     // show the result as the step's output
	PlayVars bool     // an include_vars generated from a vars_files entry

	Until, ChangedWhen, FailedWhen []*yaml.Node
	Retries, Delay                 *yaml.Node

	Role                  *Role
	Block, Rescue, Always []*Task
}

// Keywords are what a task inherits from its blocks, its role and its play.
type Keywords struct {
	When, Environment, Notify []*yaml.Node
	Tags                      []string

	Become, BecomeUser, CheckMode, DelegateTo, Diff *yaml.Node
	IgnoreErrors, NoLog, Timeout                    *yaml.Node
	// These determine where hosts wait for each other, so they cannot be templates.
	RunOnce, AnyErrorsFatal, Linear *yaml.Node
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
	IncludedBy     int // the ID of the include_role task; the role's handlers become active once it has run
}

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
