package plan

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/base/wildcard"
)

// loadLeniently calls read to load a file. If exact is false, the file name is a template and the task might never use
// this file, so errors become warnings. For example, a role may contain a file for another distribution.
func (r *taskScan) loadLeniently(exact bool, read func()) {
	if exact {
		read()
		return
	}
	r.loadGuessed(true, read)
}

// loadGuessed turns the errors of read into warnings. Without isWild, what is unsupported is left to the walk.
func (r *taskScan) loadGuessed(isWild bool, read func()) {
	problems := r.Library.Problems
	r.Library.Problems, r.Library.Guessing = &config.Problems{}, isWild
	read()
	err := r.Library.Problems.Err()
	r.Library.Problems, r.Library.Guessing = problems, false
	found, is := errors.AsType[*config.Error](err)
	if !is {
		return
	}
	// Files outside the module's own subdirectory are probably unrelated, so they get no warning.
	dir := "/" + r.Library.Catalog.Folder(r.task) + "/"
	for _, p := range found.Problems {
		if r.task.Module == tasks.IncludeRole || strings.Contains("/"+p.Pos.File, dir) {
			problems.Warn(p.Pos, "", "a task will fail if its templated file name resolves to this file: %s", p.Message)
		}
	}
}

func isYAML(path string) bool {
	return slices.Contains([]string{".yml", ".yaml", ".json"}, filepath.Ext(path)) && !osfile.IsDir(path)
}

func (r *taskScan) includeVars(f tasks.Frame, uncertain bool) {
	name, known := r.resolveArgument(f, "name")
	if !known {
		r.Library.Problems.Add(r.Library.Pos(r.task), "", "the \"name\" parameter of include_vars must be known before "+
			"the run")
	}
	if value.Get(r.task.Args, "dir") != nil {
		r.includeVarDir(f, uncertain)
	}
	file, exact := r.resolveArgument(f, "file")
	for _, path := range r.resolvePaths(f, file, exact, uncertain) {
		if !exact && !isYAML(path) {
			continue
		}
		var id tasks.Layer
		r.loadLeniently(exact, func() { id = r.source.VarFile(path, name) })
		if r.source.Readable(path, name) {
			r.addIncludedVars(tasks.VarsKey(path, name), id)
		}
	}
}

func (r *taskScan) includeVarDir(f tasks.Frame, uncertain bool) {
	s := r.newStaticScope(f)
	args, err := tasks.Decode[*tasks.VarsArgs](r.Library.Catalog, r.task, s.Scope)
	if s.ifKnown(r.task.Args, err) == nil {
		r.reportFileError(r.Library.Pos(r.task), true, errors.New(`with "dir", the parameters of include_vars must be `+
			"known before the run"))
		return
	}
	for _, dir := range r.resolvePaths(f, args.Dir, true, uncertain) {
		id, paths, err := r.source.VarDir(dir, args)
		if err != nil {
			r.reportFileError(r.Library.Pos(r.task), true, err)
			return
		}
		r.supplies.VarDirs[args.DirKey(dir)] = paths
		r.addIncludedVars(args.DirKey(dir), id)
	}
}

func (r *taskScan) addIncludedVars(source string, id tasks.Layer) {
	r.supplies.VarFiles[source] = id
	if id != 0 && !slices.Contains(r.host.included, id) {
		r.host.included = append(r.host.included, id)
	}
	for key := range value.Pairs(r.Library.Layer(id)) {
		r.host.set[key.Value] = true
		if r.host.readFacts[r.task.Register] {
			r.requireVariable(id, value.Path{key.Value})
		}
	}
}

func (r *taskScan) includeTasks(f tasks.Frame, inner location) {
	file, exact := r.resolveArgument(f, "file")
	inner.uncertain, inner.conditional = inner.uncertain || !exact, inner.conditional || !exact
	for _, path := range r.resolvePaths(f, file, exact, inner.uncertain) {
		// Assume that a computed name does not refer to the including file or to main.yml.
		written, _, _ := strings.Cut(r.task.At, ":")
		if !exact && (!isYAML(path) || strings.HasSuffix(path, "/"+written) || filepath.Base(path) == "main.yml") {
			continue
		}
		if exact {
			r.visitBody(tasks.TasksKey(f, path), r.source.TasksBody(path, f), inner)
		} else {
			r.includeGuessedTasks(f, path, inner)
		}
	}
}

// includeGuessedTasks walks a file that a computed name may yield, such as setup-{{ ansible_os_family }}.yml.
func (r *taskScan) includeGuessedTasks(f tasks.Frame, path string, inner location) {
	chosen := r.findReachOfFile(f, path)
	isOther := chosen == reach{never, never}
	inner.reach = reach{max(inner.reach[0], chosen[0]), max(inner.reach[1], chosen[1])}
	inner.foreign = inner.foreign || isOther && r.isClusterHost()
	var body *tasks.Task
	isWild := slices.Contains(chosen[:], maybe) || isOther && !strings.Contains(path, "/"+variables.FolderTasks+"/")
	r.loadGuessed(isWild, func() { body = r.source.TasksBody(path, f) })
	r.visitBody(tasks.TasksKey(f, path), body, inner)
}

func (r *taskScan) includeRole(f tasks.Frame, inner location) {
	s := r.newStaticScope(f)
	args, err := tasks.Decode[*tasks.RoleArgs](r.Library.Catalog, r.task, s.Scope)
	if err == nil && !s.unknown {
		r.visitBody(tasks.RoleKey(r.task, args), r.source.RoleBody(r.task, args, f), inner)
		return
	}
	inner.uncertain, inner.conditional, inner.reach = true, true, inner.reach.atBest(maybe)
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
		if !wildcard.Match(pattern, name) {
			continue
		}
		if exact {
			all = append(all, &tasks.RoleArgs{Name: name, TasksFrom: from})
			continue
		}
		paths, _ := filepath.Glob(filepath.Join(r.source.Folder(name), "tasks", "*")) // the pattern is valid
		for _, path := range slices.DeleteFunc(paths, func(path string) bool { return !isYAML(path) }) {
			for _, file := range []string{filepath.Base(path), strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))} {
				if wildcard.Match(from, file) {
					all = append(all, &tasks.RoleArgs{Name: name, TasksFrom: file})
				}
			}
		}
	}
	return all
}
