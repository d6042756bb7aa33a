package taskload

import (
	"cmp"
	"fmt"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/argspec"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

// loadArgumentSpecs returns a role's specs by the names of their task files, or nil.
func (p *Play) loadArgumentSpecs(role string) *yaml.Node {
	meta := p.loadRoleMeta(role)
	if path := findRoleFile(role, "meta", "argument_specs"); path != "" {
		meta = p.Layer(p.VarFile(path, ""))
	}
	return value.Get(meta, "argument_specs")
}

// newValidation returns the task that checks a role's arguments before its first task, if the role has a spec.
func (p *Play) newValidation(by *tasks.Task, a *tasks.RoleArgs, f tasks.Frame) []*tasks.Task {
	if a.Validates != nil && !*a.Validates {
		return nil
	}
	entry := cmp.Or(a.TasksFrom, "main")
	spec := value.Get(p.loadArgumentSpecs(f.Role().Path), entry)
	if !value.IsMap(spec) || len(spec.Content) == 0 {
		return nil
	}
	name := fmt.Sprintf("Validating arguments against arg spec '%s'", entry)
	if about := value.Get(spec, "short_description"); about != nil {
		name += " - " + about.Value
	}
	t, options := p.newTask(spec, f), argspec.Strip(value.Get(spec, "options"))
	defer p.beginTask(t)()
	t.Name, t.Module, t.Tags = value.Text(name), tasks.Validate, []string{tasks.TagAlways}
	t.Args = value.Set(value.Map(), tasks.ArgumentSpec, options)
	for key := range value.Pairs(p.Layer(by.Params)) {
		// The vars of an include are no parameters to Ansible, and need not be options.
		if names := argspec.Names(options); by.Module == "" && !slices.Contains(names, key.Value) {
			p.addUnsupported(key, fmt.Sprintf("the argument spec of the role %s has no option %q%s: put other variables "+
				"under vars", f.Role().FullName(), key.Value, spelling.DidYouMean(key.Value, names)))
		}
	}
	return []*tasks.Task{t}
}
