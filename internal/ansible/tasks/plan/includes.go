package plan

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
)

// loadLeniently calls read to load a file. If exact is false, the file name is a template and the task might never use
// this file, so errors become warnings. For example, a role may contain a file for another distribution.
func (r *taskScan) loadLeniently(exact bool, read func()) {
	if exact {
		read()
		return
	}
	problems := r.Library.Problems
	r.Library.Problems = &config.Problems{}
	read()
	err := r.Library.Problems.Err()
	r.Library.Problems = problems
	found, is := errors.AsType[*config.Error](err)
	if !is {
		return
	}
	// Files outside the module's own subdirectory are probably unrelated, so they get no warning.
	first, dir := found.Problems[0], "/"+r.Library.Catalog.Folder(r.task)+"/"
	if r.task.Module == tasks.IncludeRole || strings.Contains("/"+first.Pos.File, dir) {
		problems.Warn(first.Pos, "", "a task will fail if its templated file name resolves to this file: %s", first.Message)
	}
}

func isYAML(path string) bool {
	return slices.Contains([]string{".yml", ".yaml", ".json"}, filepath.Ext(path)) && !isDir(path)
}

func (r *taskScan) includeVars(f tasks.Frame, uncertain bool) {
	name, known := r.resolveArgument(f, "name")
	if !known {
		r.Library.Problems.Add(r.Library.Pos(r.task), "", "the \"name\" parameter of include_vars must be known before "+
			"the run")
	}
	file, exact := r.resolveArgument(f, "file")
	for _, path := range r.resolvePaths(f, file, exact, uncertain) {
		if !exact && !isYAML(path) {
			continue
		}
		var id tasks.Layer
		r.loadLeniently(exact, func() { id = r.source.VarFile(path, name) })
		if !r.source.Readable(path, name) {
			continue
		}
		r.supplies.VarFiles[tasks.VarsKey(path, name)] = id
		if id != 0 && !slices.Contains(r.host.included, id) {
			r.host.included = append(r.host.included, id)
		}
		for key := range value.Pairs(r.Library.Layer(id)) {
			r.host.set[key.Value] = true
		}
	}
}

func (r *taskScan) includeTasks(f tasks.Frame, inner location) {
	file, exact := r.resolveArgument(f, "file")
	inner.uncertain = inner.uncertain || !exact
	for _, path := range r.resolvePaths(f, file, exact, inner.uncertain) {
		// Assume that a computed name does not refer to the including file or to main.yml.
		written, _, _ := strings.Cut(r.task.At, ":")
		if !exact && (!isYAML(path) || strings.HasSuffix(path, "/"+written) || filepath.Base(path) == "main.yml") {
			continue
		}
		var body *tasks.Task
		r.loadLeniently(exact, func() { body = r.source.TasksBody(path, f) })
		r.visitBody(tasks.TasksKey(f, path), body, inner)
	}
}

func (r *taskScan) includeRole(f tasks.Frame, inner location) {
	s := r.newStaticScope(f)
	args, err := tasks.Decode[*tasks.RoleArgs](r.Library.Catalog, r.task, s.Scope)
	if err == nil && !s.unknown {
		r.visitBody(tasks.RoleKey(r.task, args), r.source.RoleBody(r.task, args, f), inner)
		return
	}
	inner.uncertain = true
	for _, args := range r.possibleRoles(f) {
		var body *tasks.Task
		r.loadLeniently(false, func() { body = r.source.RoleBody(r.task, args, f) })
		r.visitBody(tasks.RoleKey(r.task, args), body, inner)
	}
}

// possibleRoles returns the roles and task files that an include_role might load when its parameters are templates.
func (r *taskScan) possibleRoles(f tasks.Frame) []*tasks.RoleArgs {
	var all []*tasks.RoleArgs
	pattern, _ := r.resolveArgument(f, "name", "role")
	from, exact := r.resolveArgument(f, "tasks_from")
	for _, name := range r.source.RoleNames(f) {
		if !config.Glob(pattern, name) {
			continue
		}
		if exact {
			all = append(all, &tasks.RoleArgs{Name: name, TasksFrom: from})
			continue
		}
		paths, _ := filepath.Glob(filepath.Join(r.source.Folder(name), "tasks", "*")) // the pattern is valid
		for _, path := range slices.DeleteFunc(paths, func(path string) bool { return !isYAML(path) }) {
			for _, file := range []string{filepath.Base(path), strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))} {
				if config.Glob(from, file) {
					all = append(all, &tasks.RoleArgs{Name: name, TasksFrom: file})
				}
			}
		}
	}
	return all
}
