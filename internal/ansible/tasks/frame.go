package tasks

import (
	"cmp"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// Frame is the context that a task inherits from its enclosing play, roles, blocks and includes.
type Frame struct {
	Keywords
	Roles  []*Role // the innermost last
	Vars   []Layer
	Params []Layer
	Items  []*yaml.Node // loop variables
	Dir    string
	Rescue bool // an enclosing block has a rescue section
}

// mergeInner combines k with the keywords of a nested task or block.
func (k Keywords) mergeInner(inner Keywords) Keywords {
	notify := k.Notify
	if inner.Notify != nil {
		notify = inner.Notify
	}
	return Keywords{
		When: slices.Concat(k.When, inner.When), Environment: slices.Concat(k.Environment, inner.Environment),
		Tags: slices.Concat(k.Tags, inner.Tags), Notify: notify,
		ModuleDefaults: slices.Concat(k.ModuleDefaults, inner.ModuleDefaults),
		Become:         cmp.Or(inner.Become, k.Become), BecomeUser: cmp.Or(inner.BecomeUser, k.BecomeUser),
		CheckMode: cmp.Or(inner.CheckMode, k.CheckMode), DelegateTo: cmp.Or(inner.DelegateTo, k.DelegateTo),
		Diff: cmp.Or(inner.Diff, k.Diff), IgnoreErrors: cmp.Or(inner.IgnoreErrors, k.IgnoreErrors),
		NoLog: cmp.Or(inner.NoLog, k.NoLog), Timeout: cmp.Or(inner.Timeout, k.Timeout),
		RunOnce: cmp.Or(inner.RunOnce, k.RunOnce), AnyErrorsFatal: cmp.Or(inner.AnyErrorsFatal, k.AnyErrorsFatal),
		Linear: cmp.Or(inner.Linear, k.Linear), Throttle: cmp.Or(inner.Throttle, k.Throttle),
	}
}

func appendNonZero[T comparable](list []T, item T) []T {
	var none T
	if item == none {
		return list
	}
	return append(slices.Clip(list), item)
}

// Enter returns the context (keywords, roles and variables) for a task or block nested in f.
func (f Frame) Enter(t *Task) Frame {
	f.Keywords, f.Dir = f.mergeInner(t.Keywords), cmp.Or(t.Dir, f.Dir)
	f.Roles, f.Vars, f.Params = appendNonZero(f.Roles, t.Role), appendNonZero(f.Vars, t.Vars),
		appendNonZero(f.Params, t.Params)
	return f
}

// Include returns the context for the tasks that t includes. Those tasks inherit the keywords in t's "apply" parameter,
// but not t's own keywords.
func (f Frame) Include(t *Task) Frame {
	f.Keywords, f.Params = f.mergeInner(t.Apply), appendNonZero(f.Params, t.Params)
	return f
}

// Item returns f with the variables of one loop item added; vars may be nil.
func (f Frame) Item(vars *yaml.Node) Frame {
	f.Items = appendNonZero(f.Items, vars)
	return f
}

// ForHandlers returns the context of the handlers of a role that is included in f: the play's, with f's variables.
func (f Frame) ForHandlers(p *Play) Frame {
	root := Frame{}.Enter(p.Root)
	root.Vars, root.Params, root.Items = f.Vars, f.Params, f.Items
	root.Become, root.BecomeUser, root.Environment = f.Become, f.BecomeUser, f.Environment
	return root
}

// Role returns the innermost role, or an empty Role outside of any role.
func (f Frame) Role() *Role {
	if len(f.Roles) == 0 {
		return &Role{}
	}
	return f.Roles[len(f.Roles)-1]
}

// Search returns the base directories to search for a file. subdir is the subdirectory for that kind of file, such as
// "templates".
func (f Frame) Search(subdir, playbook string) []string {
	var search []string
	if subdir == variables.FolderTasks {
		search = append(search, f.Dir)
	}
	for _, role := range slices.Backward(f.Roles) {
		search = append(search, role.Path)
	}
	return append(search, f.Dir, playbook)
}

// State holds the variables that a host has acquired during the run.
type State struct {
	Facts    value.Exact `json:"facts"`    // as returned by setup
	Set      value.Exact `json:"set"`      // from set_fact and register
	Included []Layer     `json:"included"` // from include_vars
	Files    []Layer     `json:"files"`    // from this play's vars_files entries with computed names
}

// Order returns the layers of variables in Ansible's order of precedence, the lowest first.
func (f Frame) Order(p *Play, s State, layer func(Layer) *yaml.Node) []*yaml.Node {
	var order []*yaml.Node
	add := func(layers ...Layer) {
		order = append(order, lists.Map(layers, layer)...)
	}
	add(p.Defaults...)
	for _, role := range f.Roles {
		add(role.Defaults...)
	}
	add(LayerInventory)
	order = append(order, factVariables(s.Facts.Node))
	add(slices.Concat(p.Vars, s.Files, p.RoleVars)...)
	for _, role := range f.Roles {
		add(role.Vars...)
	}
	add(slices.Concat(f.Vars, s.Included)...)
	order = append(order, s.Set.Node)
	add(f.Params...)
	add(LayerExtra, LayerMagic)
	return append(append(order, f.roleVariables()), f.Items...)
}

func (f Frame) roleVariables() *yaml.Node {
	if len(f.Roles) == 0 {
		return nil
	}
	vars := value.Set(value.Map(), "role_path", value.Text(f.Role().Path))
	value.Set(vars, "role_name", value.Text(f.Role().Name))
	if value.Set(vars, "ansible_collection_name", value.Null()); f.Role().Collection != "" {
		value.Set(vars, "ansible_collection_name", value.Text(f.Role().Collection))
	}
	var names, paths []string
	for at, parent := range slices.Backward(f.Roles[:len(f.Roles)-1]) {
		if !f.Roles[at+1].IsDependency {
			names, paths = append(names, parent.FullName()), append(paths, parent.Path)
		}
	}
	if len(names) > 0 {
		value.Set(vars, "ansible_parent_role_names", value.Texts(names))
		value.Set(vars, "ansible_parent_role_paths", value.Texts(paths))
	}
	return value.Set(vars, "ansible_role_name", value.Text(f.Role().FullName()))
}

// Each visits all tasks in definition order, descending into blocks. visit also receives the context that the task
// inherits.
func Each(list []*Task, f Frame, visit func(*Task, Frame)) {
	for _, t := range list {
		if t.Module == "" {
			Each(t.Children(), f.Enter(t), visit)
		} else {
			visit(t, f)
		}
	}
}
