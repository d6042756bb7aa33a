package tasks

import (
	"cmp"
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"
)

// Frame is what a task has from all that is around it: play, roles, blocks and includes.
type Frame struct {
	Keywords
	Roles  []*Role // the innermost last
	Vars   []Layer
	Params []Layer
	Items  []*yaml.Node // the variables of loops
	Dir    string
	Rescue bool // a block around it has one
}

// with returns keywords with those of something inside them.
func (k Keywords) with(inner Keywords) Keywords {
	notify := k.Notify
	if inner.Notify != nil {
		notify = inner.Notify
	}
	return Keywords{
		When: slices.Concat(k.When, inner.When), Environment: slices.Concat(k.Environment, inner.Environment),
		Tags: slices.Concat(k.Tags, inner.Tags), Notify: notify,
		Become: cmp.Or(inner.Become, k.Become), BecomeUser: cmp.Or(inner.BecomeUser, k.BecomeUser),
		CheckMode: cmp.Or(inner.CheckMode, k.CheckMode), DelegateTo: cmp.Or(inner.DelegateTo, k.DelegateTo),
		Diff: cmp.Or(inner.Diff, k.Diff), IgnoreErrors: cmp.Or(inner.IgnoreErrors, k.IgnoreErrors),
		NoLog: cmp.Or(inner.NoLog, k.NoLog), Timeout: cmp.Or(inner.Timeout, k.Timeout),
		RunOnce: cmp.Or(inner.RunOnce, k.RunOnce), AnyErrorsFatal: cmp.Or(inner.AnyErrorsFatal, k.AnyErrorsFatal),
		Linear: cmp.Or(inner.Linear, k.Linear),
	}
}

func added[T comparable](list []T, item T) []T {
	var none T
	if item == none {
		return list
	}
	return append(slices.Clip(list), item)
}

// Enter returns the frame of a task or block in this one.
func (f Frame) Enter(t *Task) Frame {
	f.Keywords, f.Dir = f.with(t.Keywords), cmp.Or(t.Dir, f.Dir)
	f.Roles, f.Vars, f.Params = added(f.Roles, t.Role), added(f.Vars, t.Vars), added(f.Params, t.Params)
	return f
}

// Include returns the frame of what a task in this one includes. Of the task's keywords it has only apply.
func (f Frame) Include(t *Task) Frame {
	f.Keywords, f.Params = f.with(t.Apply), added(f.Params, t.Params)
	return f
}

// Item returns the frame for an item of a loop; vars may be nil.
func (f Frame) Item(vars *yaml.Node) Frame {
	f.Items = added(f.Items, vars)
	return f
}

// Role returns the innermost role, and an empty one outside of roles.
func (f Frame) Role() *Role {
	if len(f.Roles) == 0 {
		return &Role{}
	}
	return f.Roles[len(f.Roles)-1]
}

// Search returns the folders in which the files of a module's folder are looked for.
func (f Frame) Search(folder, playbook string) []string {
	var search []string
	if folder == variables.FolderTasks {
		search = append(search, f.Dir)
	}
	for _, role := range slices.Backward(f.Roles) {
		search = append(search, role.Path)
	}
	return append(search, f.Dir, playbook)
}

// State is the variables that a host has gained in the run.
type State struct {
	Facts    value.Data `json:"facts"`    // as setup returns them
	Set      value.Data `json:"set"`      // by set_fact and register
	Included []Layer    `json:"included"` // by include_vars
	Files    []Layer    `json:"files"`    // by entries of this play's vars_files whose names are computed
}

// Order returns the layers of variables in Ansible's order of precedence, the lowest first.
func (f Frame) Order(p *Play, s State, layer func(Layer) *yaml.Node) []*yaml.Node {
	var order []*yaml.Node
	add := func(layers ...Layer) {
		for _, id := range layers {
			order = append(order, layer(id))
		}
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
	name := value.Text(f.Role().Name)
	return value.Set(value.Set(vars, "role_name", name), "ansible_role_name", name)
}

// Each visits the tasks in blocks in the order of their definition, each with the frame that it is in.
func Each(list []*Task, f Frame, visit func(*Task, Frame)) {
	for _, t := range list {
		if t.Module == "" {
			Each(t.Children(), f.Enter(t), visit)
		} else {
			visit(t, f)
		}
	}
}
