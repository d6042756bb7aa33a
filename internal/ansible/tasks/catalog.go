package tasks

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/commands"
	"github.com/pgrun/pgrun/internal/ansible/tasks/files"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/tasks/system"
	"gopkg.in/yaml.v3"
)

// The actions that steer a play and touch no machine.
const (
	Assert       = "assert"
	Debug        = "debug"
	Fail         = "fail"
	ImportRole   = "import_role"
	ImportTasks  = "import_tasks"
	IncludeRole  = "include_role"
	IncludeTasks = "include_tasks"
	IncludeVars  = "include_vars"
	Meta         = "meta"
	SetFact      = "set_fact"
)

// Setup is the module that gathers facts.
const Setup = "setup"

// What meta can do.
const (
	MetaFlush   = "flush_handlers"
	MetaEndHost = "end_host"
	MetaEndPlay = "end_play"
)

// steering is embedded in the parameters of an action that package run carries out itself.
type steering struct{}

func (steering) Run(context.Context, *module.Call) (module.Outcome, error) {
	return nil, errors.New("the action runs on no machine")
}

// DebugArgs are the parameters of debug.
type DebugArgs struct {
	steering
	Msg       *yaml.Node `param:"msg"`
	Var       string     `param:"var"`
	Verbosity int        `param:"verbosity"`
}

// Validate refuses parameters that exclude each other.
func (a *DebugArgs) Validate() error {
	if a.Msg != nil && a.Var != "" {
		return errors.New("debug takes msg or var, not both")
	}
	return nil
}

// AssertArgs are the parameters of assert.
type AssertArgs struct {
	steering
	That       *yaml.Node `param:"that,required"`
	FailMsg    *yaml.Node `param:"fail_msg|msg"`
	SuccessMsg *yaml.Node `param:"success_msg"`
	Quiet      bool       `param:"quiet"`
}

// FailArgs are the parameters of fail.
type FailArgs struct {
	steering
	Msg *yaml.Node `param:"msg"`
}

// MetaArgs are the parameters of meta.
type MetaArgs struct {
	steering
	What string `param:"action,required" choices:"flush_handlers,end_host,end_play,noop,reset_connection"`
}

// VarsArgs are the parameters of include_vars.
type VarsArgs struct {
	steering
	File string `param:"file,required"`
	Name string `param:"name"`
}

// TasksArgs are the parameters of include_tasks and import_tasks.
type TasksArgs struct {
	steering
	File string `param:"file,required"`
}

// RoleArgs are the parameters of include_role and import_role.
type RoleArgs struct {
	steering
	Name         string `param:"name|role,required"`
	TasksFrom    string `param:"tasks_from"`
	VarsFrom     string `param:"vars_from"`
	DefaultsFrom string `param:"defaults_from"`
	HandlersFrom string `param:"handlers_from"`
	Public       bool   `param:"public"`
}

func steers[T any, P interface {
	*T
	module.Module
}](name, freeForm string) module.Spec {
	return module.Spec{Names: []string{name}, FreeForm: freeForm, New: func() module.Module { return P(new(T)) }}
}

func steeringSpecs() []module.Spec {
	return []module.Spec{
		steers[AssertArgs](Assert, ""), steers[DebugArgs](Debug, ""), steers[FailArgs](Fail, ""),
		steers[RoleArgs](ImportRole, ""), steers[TasksArgs](ImportTasks, "file"),
		steers[RoleArgs](IncludeRole, ""), steers[TasksArgs](IncludeTasks, "file"),
		steers[VarsArgs](IncludeVars, "file"), steers[MetaArgs](Meta, "action"),
		steers[steering](SetFact, ""), // it takes any names
	}
}

// Catalog is the modules that tasks can name.
type Catalog []module.Spec

// NewCatalog returns all that pgrun has.
func NewCatalog() Catalog {
	return slices.Concat(steeringSpecs(), files.Specs(), system.Specs(), commands.Specs())
}

// Find returns the module of a short or full name.
func (c Catalog) Find(name string) (module.Spec, bool) {
	name = strings.TrimPrefix(strings.TrimPrefix(name, "ansible.builtin."), "ansible.legacy.")
	at := slices.IndexFunc(c, func(s module.Spec) bool { return slices.Contains(s.Names, name) })
	if at < 0 {
		return module.Spec{}, false
	}
	return c[at], true
}

// Names returns the short names.
func (c Catalog) Names() []string {
	var names []string
	for _, s := range c {
		names = append(names, s.Names[0])
	}
	return names
}

// Steers reports whether a task touches no machine, so that delegate_to means nothing to it.
func (t *Task) Steers() bool {
	return slices.Contains([]string{Assert, Debug, Fail, IncludeRole, IncludeTasks, IncludeVars, Meta, SetFact}, t.Module)
}
