// Package tasks is what the controller and the workers have in common of Ansible's tasks. Package taskload reads them,
// plan finds what each host needs for them, and run carries them out in the worker.
package tasks

import (
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// Play is the tasks of a play.
type Play struct {
	Root     *Task // has the keywords of the play; its block has the steps
	Handlers []*Task
	// Layers of variables that all tasks of the play see.
	Defaults, Vars, RoleVars []Layer
	ForceHandlers            bool
}

// Layer names a mapping of variables; 0 is none.
type Layer int

// The layers that come from the inventory. Those of a playbook count from 1.
const (
	LayerInventory Layer = -1 - iota
	LayerExtra
	LayerMagic
)

// Task is a task, or a block of them. Imports and roles are blocks. All nodes are typed, and nil where the
// playbook says nothing.
type Task struct {
	ID   int
	At   string // file:line:col
	Dir  string // of that file
	Name *yaml.Node
	Keywords
	Vars, Params Layer

	Module   string     // its short name; "" for a block
	Args     *yaml.Node // a mapping
	MoreArgs *yaml.Node // a template that yields a mapping
	Loop     *Loop
	Register string
	Listen   []string
	Apply    Keywords // of an include, for its tasks
	Show     bool     // the result is the output of its step
	PlayVars bool     // an include_vars that stands for an entry of vars_files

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
	// These decide where hosts wait for each other, so they are no templates.
	RunOnce, AnyErrorsFatal, Linear *yaml.Node
}

// Loop is loop or with_*, and loop_control.
type Loop struct {
	Items         *yaml.Node
	Lookup        string // the plugin of with_*
	Var, IndexVar string
	Label, Pause  *yaml.Node
	Extended      bool
}

// Role is a role folder.
type Role struct {
	Name, Path     string
	Defaults, Vars []Layer
	IncludedBy     int // the ID of an include_role; its handlers count once that has run
}

// Includes reports whether the task stands for others that are chosen when it runs.
func (t *Task) Includes() bool { return t.Module == IncludeTasks || t.Module == IncludeRole }

// ComputesNames reports whether the names of the task's parameters are not all written out.
func (t *Task) ComputesNames() bool {
	for key := range value.Pairs(t.Args) {
		if value.IsTemplate(key) {
			return true
		}
	}
	return t.MoreArgs != nil
}

// IsExpression reports whether a parameter is written without braces.
func (t *Task) IsExpression(parameter string, n *yaml.Node) bool {
	return t.Module == Assert && parameter == "that" || t.Module == Debug && parameter == "var" && !value.IsTemplate(n)
}

// Children returns the tasks of a block.
func (t *Task) Children() []*Task { return slices.Concat(t.Block, t.Rescue, t.Always) }

// Yes reports whether a keyword that is no template is true.
func Yes(keyword *yaml.Node) bool { return keyword != nil && keyword.Value == "true" }
