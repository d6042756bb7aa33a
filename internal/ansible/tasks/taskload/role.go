package taskload

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// Folder returns that of a role, and "" if there is none.
func (p *Play) Folder(name string) string { return p.folder(name, p.frame()) }

func (p *Play) folder(name string, f tasks.Frame) string {
	for _, base := range p.rolesPath(f) {
		path := filepath.Join(base, name)
		if filepath.IsAbs(name) {
			path = filepath.Clean(name)
		}
		for _, part := range []string{"tasks", "defaults", "vars", "handlers", "meta"} {
			if isFolder(filepath.Join(path, part)) && name != "" {
				path, _ = filepath.Abs(path) // it was found, so there is a working folder
				return path
			}
		}
	}
	return ""
}

func (p *Play) rolesPath(f tasks.Frame) []string {
	bases := append([]string{filepath.Join(p.Dir, "roles")}, p.RolesPath...)
	if len(f.Roles) > 0 {
		bases = append(bases, filepath.Dir(f.Role().Path))
	}
	return append(bases, p.Dir)
}

// RoleNames returns the names of the role folders that a task could include.
func (p *Play) RoleNames(f tasks.Frame) []string {
	var names []string
	for _, base := range p.rolesPath(f) {
		entries, _ := os.ReadDir(base) // most of these folders do not exist
		for _, entry := range entries {
			if p.folder(entry.Name(), f) != "" && !slices.Contains(p.Own, entry.Name()) {
				names = append(names, entry.Name())
			}
		}
	}
	return names
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// AddRole adds an entry of roles that is a folder.
func (p *Play) AddRole(entry *yaml.Node) {
	p.asked = true
	p.Root.Block = append(p.Root.Block, p.entry(p.typed(entry), p.frame()))
}

// entry reads an entry of roles or of dependencies. Keys that are no keywords are the role's parameters.
func (p *Play) entry(n *yaml.Node, f tasks.Frame) *tasks.Task {
	t, params := p.newTask(n, f), value.Map()
	for key, v := range value.Pairs(n) {
		switch {
		case key.Value == "role", key.Value == "name", p.keyword(&t.Keywords, key.Value, v):
		case key.Value == "vars":
			t.Vars = p.variables(v)
		case unsupported(key.Value) != "":
			p.problem(key, "%s", unsupported(key.Value))
		default:
			params.Content = append(params.Content, key, v)
		}
	}
	t.Params = p.addLayer(params)
	name, err := p.early(cmp.Or(value.Get(n, "role"), value.Get(n, "name"), n), f)
	if err != nil {
		p.problem(n, "%v", err)
		return t
	}
	// The same role with the same parameters runs once in a play.
	others := value.Only(n, func(key string) bool { return key != "role" && key != "name" })
	folder := p.folder(name.Value, f)
	same := folder + string(value.JSON(others))
	if slices.Contains(p.applied, same) && !p.allowsDuplicates(folder) {
		return t
	}
	p.applied = append(p.applied, same)
	if role := p.role(t, &tasks.RoleArgs{Name: name.Value, Public: true}, f); role != nil {
		t.Block = []*tasks.Task{role}
	}
	return t
}

func (p *Play) allowsDuplicates(folder string) bool {
	allows := value.Get(p.meta(folder), "allow_duplicates")
	return allows != nil && tasks.Yes(p.literal(allows, "allow_duplicates"))
}

// role reads a role folder for the entry, import or include that names it. It returns nil if there is none.
func (p *Play) role(by *tasks.Task, a *tasks.RoleArgs, f tasks.Frame) *tasks.Task {
	path := p.folder(a.Name, f)
	switch opened := path + "\x00" + a.TasksFrom; {
	case path == "" && slices.Contains(p.Own, a.Name):
		p.problemAt(p.Pos(by), "%s is one of pgrun's own roles: list it below the roles of a play", a.Name)
		return nil
	case path == "" && strings.Count(a.Name, ".") == 2:
		p.problemAt(p.Pos(by), "%s is the role of a collection, and pgrun reads none: name its folder", a.Name)
		return nil
	case path == "":
		p.problemAt(p.Pos(by), "there is no role %q in %s", a.Name, strings.Join(p.rolesPath(f), ", "))
		return nil
	case slices.Contains(p.open, opened):
		p.problemAt(p.Pos(by), "the role %s depends on itself", a.Name)
		return nil
	default:
		p.open = append(p.open, opened)
		defer func() { p.open = p.open[:len(p.open)-1] }()
	}
	t := p.newTask(nil, f)
	t.Role = &tasks.Role{Name: filepath.Base(path), Path: path}
	t.Role.Defaults = p.roleVars(by, path, "defaults", a.DefaultsFrom)
	t.Role.Vars = p.roleVars(by, path, "vars", a.VarsFrom)
	f = f.Enter(by).Enter(t)
	for _, dependency := range tasks.Listed(value.Get(p.meta(path), "dependencies")) {
		t.Block = append(t.Block, p.entry(dependency, f))
	}
	if a.Public {
		p.Defaults, p.RoleVars = append(p.Defaults, t.Role.Defaults...), append(p.RoleVars, t.Role.Vars...)
	}
	if file := p.roleFile(by, path, "tasks", a.TasksFrom); file != "" {
		t.Block = append(t.Block, p.file(file, f)...)
	}
	if file := p.roleFile(by, path, "handlers", a.HandlersFrom); file != "" {
		p.addHandlers(by, t.Role, p.file(file, f), f)
	}
	return t
}

// addHandlers gives a role's handlers its variables and parameters, and the keywords that they inherit in Ansible.
func (p *Play) addHandlers(by *tasks.Task, role *tasks.Role, handlers []*tasks.Task, f tasks.Frame) {
	t := p.newTask(nil, f)
	t.Role, t.Vars, t.Params, t.Block = role, by.Vars, by.Params, handlers
	t.Become, t.BecomeUser, t.Environment = f.Become, f.BecomeUser, f.Environment
	if by.Includes() {
		role.IncludedBy = by.ID
	} else {
		t.When = f.When
	}
	p.Handlers = append(p.Handlers, t)
}

// roleFile returns the file of a part of a role; "" if the role has none, which is wrong only if it was named.
func (p *Play) roleFile(by *tasks.Task, role, part, name string) string {
	for _, end := range []string{".yml", ".yaml", ".json", ""} {
		path := filepath.Join(role, part, cmp.Or(name, "main")+end)
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	if name != "" {
		p.problemAt(p.Pos(by), "%s has no file %q", shown(filepath.Join(role, part)), name)
	}
	return ""
}

// roleVars reads defaults or vars: a file, or a folder of files.
func (p *Play) roleVars(by *tasks.Task, role, part, name string) []tasks.Layer {
	path := p.roleFile(by, role, part, name)
	if path == "" {
		return nil
	}
	if !isFolder(path) {
		return []tasks.Layer{p.VarFile(path, "")}
	}
	var layers []tasks.Layer
	err := filepath.WalkDir(path, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if !entry.IsDir() && slices.Contains([]string{".yml", ".yaml", ".json"}, filepath.Ext(path)) {
			layers = append(layers, p.VarFile(path, ""))
		}
		return nil
	})
	if err != nil {
		p.problemAt(p.Pos(by), "%v", err)
	}
	return layers
}

func (p *Play) meta(role string) *yaml.Node {
	if path := p.roleFile(nil, role, "meta", ""); role != "" && path != "" {
		return p.Layer(p.VarFile(path, ""))
	}
	return nil
}
