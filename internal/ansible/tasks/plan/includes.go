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

// leniently reads a file that a computed name only may mean. Its problems become warnings: a role may have a file
// for another distribution.
func (r *reading) leniently(exact bool, read func()) {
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
	// Outside of the module's own folder lie files of all kinds, which nobody means.
	first, folder := found.Problems[0], "/"+r.Library.Catalog.Folder(r.task)+"/"
	if r.task.Module == tasks.IncludeRole || strings.Contains("/"+first.Pos.File, folder) {
		problems.Warn(first.Pos, "", "a task fails if its host computes the name of this file: %s", first.Message)
	}
}

func isYAML(path string) bool {
	return slices.Contains([]string{".yml", ".yaml", ".json"}, filepath.Ext(path)) && !isFolder(path)
}

func (r *reading) includeVars(f tasks.Frame, unsure bool) {
	name, known := r.argument(f, "name")
	if !known {
		r.Library.Problems.Add(r.Library.Pos(r.task), "", "the name of include_vars must be known before the run")
	}
	file, exact := r.argument(f, "file")
	for _, path := range r.paths(f, file, exact, unsure) {
		if !exact && !isYAML(path) {
			continue
		}
		var id tasks.Layer
		r.leniently(exact, func() { id = r.source.VarFile(path, name) })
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

func (r *reading) includeTasks(f tasks.Frame, inner place) {
	file, exact := r.argument(f, "file")
	inner.unsure = inner.unsure || !exact
	for _, path := range r.paths(f, file, exact, inner.unsure) {
		// What includes the file is not meant to be included by it.
		written, _, _ := strings.Cut(r.task.At, ":")
		if !exact && (!isYAML(path) || strings.HasSuffix(path, "/"+written) || filepath.Base(path) == "main.yml") {
			continue
		}
		var body *tasks.Task
		r.leniently(exact, func() { body = r.source.TasksBody(path, f) })
		r.body(tasks.TasksKey(f, path), body, inner)
	}
}

func (r *reading) includeRole(f tasks.Frame, inner place) {
	s := r.static(f)
	args, err := tasks.Decode[*tasks.RoleArgs](r.Library.Catalog, r.task, s.Scope)
	if err == nil && !s.unknown {
		r.body(tasks.RoleKey(r.task, args), r.source.RoleBody(r.task, args, f), inner)
		return
	}
	inner.unsure = true
	for _, args := range r.possibleRoles(f) {
		var body *tasks.Task
		r.leniently(false, func() { body = r.source.RoleBody(r.task, args, f) })
		r.body(tasks.RoleKey(r.task, args), body, inner)
	}
}

// possibleRoles returns the roles, and their files of tasks, that an include_role with computed names may mean.
func (r *reading) possibleRoles(f tasks.Frame) []*tasks.RoleArgs {
	var all []*tasks.RoleArgs
	pattern, _ := r.argument(f, "name", "role")
	from, exact := r.argument(f, "tasks_from")
	for _, name := range r.source.RoleNames(f) {
		if !config.Glob(pattern, name) {
			continue
		}
		if exact {
			all = append(all, &tasks.RoleArgs{Name: name, TasksFrom: from})
			continue
		}
		paths, _ := filepath.Glob(filepath.Join(r.source.Folder(name), "tasks", "*")) // the pattern is sound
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
