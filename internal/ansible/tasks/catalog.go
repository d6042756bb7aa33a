package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks/commands"
	"github.com/pgrun/pgrun/internal/ansible/tasks/files"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/tasks/postgresql"
	"github.com/pgrun/pgrun/internal/ansible/tasks/system"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// The control actions. They affect the play itself and change nothing on a host.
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
	Pause        = "pause"
	SetFact      = "set_fact"
	Validate     = "validate_argument_spec"
)

// The parameters of validate_argument_spec.
const (
	ArgumentSpec      = "argument_spec"
	ProvidedArguments = "provided_arguments"
)

// Setup is the module that gathers facts.
const Setup = "setup"

// The modules in which the controller takes part.
const (
	Fetch  = "fetch"
	Reboot = "reboot"
)

// The actions of the meta module.
const (
	MetaFlush       = "flush_handlers"
	MetaEndHost     = "end_host"
	MetaEndPlay     = "end_play"
	MetaClearErrors = "clear_host_errors"
)

// controlAction is embedded in the parameters of the actions that package run executes itself.
type controlAction struct{}

func (controlAction) Run(context.Context, *module.Call) (module.Outcome, error) {
	return nil, errors.New("this action only controls the play, and cannot run as a module on a host")
}

// DebugArgs are the parameters of debug.
type DebugArgs struct {
	controlAction
	Msg       *yaml.Node `param:"msg"`
	Var       string     `param:"var"`
	Verbosity int        `param:"verbosity"`
}

// Validate rejects mutually exclusive parameters.
func (a *DebugArgs) Validate() error {
	if a.Msg != nil && a.Var != "" {
		return errors.New(`debug accepts "msg" or "var", not both`)
	}
	return nil
}

// AssertArgs are the parameters of assert.
type AssertArgs struct {
	controlAction
	That       *yaml.Node `param:"that,required"`
	FailMsg    *yaml.Node `param:"fail_msg|msg"`
	SuccessMsg *yaml.Node `param:"success_msg"`
	Quiet      bool       `param:"quiet"`
}

// FailArgs are the parameters of fail.
type FailArgs struct {
	controlAction
	Msg *yaml.Node `param:"msg"`
}

// MetaArgs are the parameters of meta.
type MetaArgs struct {
	controlAction
	What string `param:"action" choices:"flush_handlers,end_host,end_play,noop,reset_connection,clear_host_errors"`
}

// Validate requires an action.
func (a *MetaArgs) Validate() error {
	if a.What == "" {
		return errors.New("meta needs the parameter action")
	}
	return nil
}

// VarsArgs are the parameters of include_vars.
type VarsArgs struct {
	controlAction
	File string `param:"file"`
	Name string `param:"name"`

	Dir           string   `param:"dir"`
	Depth         int      `param:"depth"`
	Matching      string   `param:"files_matching"`
	Ignored       []string `param:"ignore_files"`
	Extensions    []string `param:"extensions"`
	IgnoreUnknown bool     `param:"ignore_unknown_extensions"`
}

// Validate requires one source of variables.
func (a *VarsArgs) Validate() error {
	if (a.File == "") == (a.Dir == "") {
		return errors.New(`include_vars needs the parameter "file" or "dir"`)
	}
	return nil
}

// DirKey returns the key of the directory's files in Supplies.VarDirs.
func (a *VarsArgs) DirKey(path string) string { return fmt.Sprintf("%s %#v", path, *a) }

// PauseArgs are the parameters of pause.
type PauseArgs struct {
	controlAction
	Seconds *float64 `param:"seconds"`
	Minutes *float64 `param:"minutes"`
	Prompt  string   `param:"prompt"`
	Echo    *bool    `param:"echo"`
}

// Validate rejects mutually exclusive parameters.
func (a *PauseArgs) Validate() error {
	if a.Seconds != nil && a.Minutes != nil {
		return errors.New(`pause accepts "seconds" or "minutes", not both`)
	}
	return nil
}

// RebootArgs are the parameters of reboot. Times are in seconds.
type RebootArgs struct {
	controlAction
	Msg            string   `param:"msg"`
	Command        string   `param:"reboot_command"`
	TestCommand    string   `param:"test_command"`
	PreDelay       int      `param:"pre_reboot_delay"`
	PostDelay      int      `param:"post_reboot_delay"`
	Timeout        int      `param:"reboot_timeout"`
	ConnectTimeout int      `param:"connect_timeout"` // ansible_timeout applies
	SearchPaths    []string `param:"search_paths"`    // systemctl is in the PATH
}

// TasksArgs are the parameters of include_tasks and import_tasks.
type TasksArgs struct {
	controlAction
	File string `param:"file,required"`
}

// RoleArgs are the parameters of include_role and import_role.
type RoleArgs struct {
	controlAction
	Name         string `param:"name|role,required"`
	TasksFrom    string `param:"tasks_from"`
	VarsFrom     string `param:"vars_from"`
	DefaultsFrom string `param:"defaults_from"`
	HandlersFrom string `param:"handlers_from"`
	Public       bool   `param:"public"`
	Duplicates   *bool  `param:"allow_duplicates"`
	Validates    *bool  `param:"rolespec_validate"`
}

// ValidateArgs are the parameters of validate_argument_spec.
type ValidateArgs struct {
	controlAction
	Spec     *yaml.Node `param:"argument_spec,required"`
	Provided *yaml.Node `param:"provided_arguments"`
	Context  *yaml.Node `param:"validate_args_context"`
}

func controlSpec[T any, P interface {
	*T
	module.Module
}](name, freeForm string) module.Spec {
	return module.Spec{Names: []string{name}, FreeForm: freeForm, New: func() module.Module { return P(new(T)) }}
}

func controlSpecs() []module.Spec {
	return []module.Spec{
		controlSpec[AssertArgs](Assert, ""), controlSpec[DebugArgs](Debug, ""), controlSpec[FailArgs](Fail, ""),
		controlSpec[RoleArgs](ImportRole, ""), controlSpec[TasksArgs](ImportTasks, "file"),
		controlSpec[RoleArgs](IncludeRole, ""), controlSpec[TasksArgs](IncludeTasks, "file"),
		controlSpec[VarsArgs](IncludeVars, "file"), controlSpec[MetaArgs](Meta, "action"),
		controlSpec[PauseArgs](Pause, ""), controlSpec[RebootArgs](Reboot, ""), files.FetchSpec(),
		controlSpec[ValidateArgs](Validate, ""),
		controlSpec[controlAction](SetFact, ""), // accepts any parameter names
	}
}

// Catalog lists the modules that tasks can use.
type Catalog []module.Spec

// NewCatalog returns all modules that pgrun supports.
func NewCatalog() Catalog {
	return slices.Concat(controlSpecs(), files.Specs(), system.Specs(), commands.Specs(), postgresql.Specs())
}

// Find looks up a module by its short or fully qualified name.
func (c Catalog) Find(name string) (module.Spec, bool) {
	name = strings.TrimPrefix(strings.TrimPrefix(name, "ansible.builtin."), "ansible.legacy.")
	return lists.Find(c, func(s module.Spec) bool { return slices.Contains(s.Names, name) })
}

// Names returns the short names of all modules, such as "copy".
func (c Catalog) Names() []string {
	return lists.Map(c, func(s module.Spec) string { return s.Names[0] })
}

// Steers reports whether a task is a control action, such as assert or debug. A control action does nothing on a host,
// so delegate_to does not apply to it.
func (t *Task) Steers() bool {
	return t.Includes() ||
		slices.Contains([]string{Assert, Debug, Fail, IncludeVars, Meta, Pause, SetFact, Validate}, t.Module)
}
