package taskload

import (
	"path/filepath"
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"
)

// expand makes a block of an import, and reads what an include with a plain name stands for.
func (p *Play) expand(t *tasks.Task, n *yaml.Node, f tasks.Frame) {
	imports := t.Module == tasks.ImportTasks || t.Module == tasks.ImportRole
	if !imports && !t.Includes() {
		return
	}
	p.checkIncluding(t, n, imports)
	if t.Includes() {
		t.Params, t.Vars = t.Vars, 0
	}
	if t.Includes() && (module.Computed(t.Args) || t.MoreArgs != nil) {
		return
	}
	args, err := p.early(t.Args, f.Enter(t))
	if err != nil {
		p.problem(n, "%s: %v; an include may use all variables", t.Module, err)
		return
	}
	spec, _ := p.Catalog.Find(t.Module)
	m, _ := spec.Decode(args, nil) // what is wrong has been told
	switch a := m.(type) {
	case *tasks.RoleArgs:
		p.expandRole(t, a, f, imports)
	case *tasks.TasksArgs:
		p.expandTasks(t, a, f, imports)
	}
	if imports {
		t.Module, t.Args = "", nil
	}
}

// checkIncluding reports keywords that would have no effect.
func (p *Play) checkIncluding(t *tasks.Task, n *yaml.Node, imports bool) {
	idle := []string{"changed_when", "delay", "failed_when", "retries", "until"}
	if imports {
		idle = append(idle, "listen", "register")
	} else {
		idle = append(idle, "become", "become_user", "check_mode", "delegate_to", "diff", "environment", "notify")
	}
	for key := range value.Pairs(n) {
		if slices.Contains(idle, key.Value) {
			p.problem(key, "%s has no keyword %s: write it at the tasks, or around them in a block", t.Module, key.Value)
		}
	}
	if imports && t.Loop != nil {
		p.problem(n, "%s has no loops: write include in place of import", t.Module)
	}
}

func (p *Play) expandRole(t *tasks.Task, a *tasks.RoleArgs, f tasks.Frame, imports bool) {
	if !imports {
		p.RoleBody(t, a, f)
		return
	}
	a.Public = true
	if role := p.role(t, a, f); role != nil {
		t.Block = []*tasks.Task{role}
	}
}

func (p *Play) expandTasks(t *tasks.Task, a *tasks.TasksArgs, f tasks.Frame, imports bool) {
	path, err := p.finder(f, variables.FolderTasks).Find(variables.FolderTasks, a.File)
	switch {
	case err != nil:
		p.problemAt(p.Pos(t), "%v", err)
	case !imports:
		p.TasksBody(path, f)
	case slices.Contains(p.open, path):
		p.problemAt(p.Pos(t), "%s imports itself: write include_tasks with a condition", shown(path))
	default:
		t.Block = p.file(path, f.Enter(t))
	}
}

// file reads a file of tasks.
func (p *Play) file(path string, f tasks.Frame) []*tasks.Task {
	n := p.Files.LoadWith(shown(path), "", p.Problems)
	if n == nil {
		p.faults = append(p.faults, shown(path)+" cannot be read")
		return nil
	}
	p.open = append(p.open, path)
	defer func() { p.open = p.open[:len(p.open)-1] }()
	f.Dir = filepath.Dir(path)
	return p.list(p.typed(n), f)
}

// body returns what an include stands for. It is read once, and may include itself.
func (p *Play) body(key string, f tasks.Frame, read func() []*tasks.Task) *tasks.Task {
	if p.bodies[key] == nil {
		body, open := p.newTask(nil, f), p.open
		p.bodies[key], p.open = body, nil
		defer p.failIfFaulty(body, len(p.faults))
		body.Block = read()
		p.open = open
	}
	return p.bodies[key]
}

// TasksBody returns the tasks of a file that is included.
func (p *Play) TasksBody(path string, f tasks.Frame) *tasks.Task {
	return p.body(tasks.TasksKey(f, path), f, func() []*tasks.Task { return p.file(path, f) })
}

// RoleBody returns the tasks of a role that is included.
func (p *Play) RoleBody(t *tasks.Task, a *tasks.RoleArgs, f tasks.Frame) *tasks.Task {
	return p.body(tasks.RoleKey(t, a), f, func() []*tasks.Task {
		return slices.DeleteFunc([]*tasks.Task{p.role(t, a, f)}, func(t *tasks.Task) bool { return t == nil })
	})
}
