package taskload

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Folder returns the directory of a role, or "" if there is none.
func (p *Play) Folder(name string) string { return p.findRoleDir(name, p.rootFrame()) }

func (p *Play) findRoleDir(name string, f tasks.Frame) string {
	if path := p.findCollectionRole(name); path != "" {
		return path
	}
	for _, base := range p.rolesPath(f) {
		path := filepath.Join(base, name)
		if filepath.IsAbs(name) {
			path = filepath.Clean(name)
		}
		for _, part := range []string{"tasks", "defaults", "vars", "handlers", "meta"} {
			if osfile.IsDir(filepath.Join(path, part)) && name != "" {
				path, _ = filepath.Abs(path) // cannot fail: the path was found, so the working directory exists
				return path
			}
		}
	}
	return ""
}

var collectionRoleDir = regexp.MustCompile(`/ansible_collections/(\w+)/(\w+)/roles/\w+$`)

// findCollectionRole returns the directory of a role in an installed collection, or "".
func (p *Play) findCollectionRole(name string) string {
	for _, collection := range append([]string{""}, p.collections...) {
		parts := strings.Split(strings.TrimPrefix(collection+"."+name, "."), ".")
		if len(parts) != 3 || strings.Contains(name, "/") {
			continue
		}
		for _, base := range append([]string{filepath.Join(p.Dir, "collections")}, p.CollectionsPath...) {
			base, _ = filepath.Abs(strings.TrimSuffix(base, "/ansible_collections")) // on error nothing is found
			if path := filepath.Join(base, "ansible_collections", parts[0], parts[1], "roles", parts[2]); osfile.IsDir(path) {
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

// RoleNames returns the names of the role directories that a task could include.
func (p *Play) RoleNames(f tasks.Frame) []string {
	var names []string
	for _, base := range p.rolesPath(f) {
		entries, _ := os.ReadDir(base) // most of these directories do not exist
		for _, entry := range entries {
			if p.findRoleDir(entry.Name(), f) != "" && !slices.Contains(p.Own, entry.Name()) {
				names = append(names, entry.Name())
			}
		}
	}
	return names
}

// AddRole adds a role that is listed under the play's "roles" key and is loaded from a directory.
func (p *Play) AddRole(entry *yaml.Node) {
	p.hasTasks = true
	p.Root.Block = append(p.Root.Block, p.parseRoleEntry(p.toTyped(entry), p.rootFrame()))
}

// parseRoleEntry parses an entry of a "roles" or "dependencies" list. Any key that is not a keyword is a role
// parameter.
func (p *Play) parseRoleEntry(n *yaml.Node, f tasks.Frame) *tasks.Task {
	t, params := p.newTask(n, f), value.Map()
	for key, v := range value.Pairs(n) {
		switch {
		case key.Value == "role", key.Value == "name", p.parseKeyword(&t.Keywords, key.Value, v, f):
		case key.Value == "vars":
			t.Vars = p.parseVars(v)
		case unsupportedMessage(key.Value) != "":
			p.addProblem(key, "%s", unsupportedMessage(key.Value))
		default:
			params.Content = append(params.Content, key, v)
		}
	}
	t.Params = p.addLayer(params)
	name, err := p.renderEarly(cmp.Or(value.Get(n, "role"), value.Get(n, "name"), n), f)
	if err != nil {
		p.addProblem(n, "%v", err)
		return t
	}
	repeats := p.allowsDuplicates(p.findRoleDir(name.Value, f))
	if role := p.loadRole(t, &tasks.RoleArgs{Name: name.Value, Public: true, Duplicates: &repeats}, f); role != nil {
		t.Block = []*tasks.Task{role}
	}
	return t
}

// newRole describes the role that an entry, import or include refers to.
func (p *Play) newRole(by *tasks.Task, a *tasks.RoleArgs, path string, isDependency bool) *tasks.Role {
	role := &tasks.Role{
		Name: filepath.Base(path), Path: path, Repeats: a.Duplicates == nil || *a.Duplicates, Included: p.openBody != nil,
		Defaults: p.loadRoleVars(by, path, "defaults", a.DefaultsFrom), Vars: p.loadRoleVars(by, path, "vars", a.VarsFrom),
		IsDependency: isDependency,
	}
	if parts := collectionRoleDir.FindStringSubmatch(path); parts != nil {
		role.Collection = parts[1] + "." + parts[2]
	}
	identity := []string{path, a.TasksFrom, a.VarsFrom, a.DefaultsFrom, a.HandlersFrom}
	if by.Module == "" {
		identity = append(identity, string(value.JSON(value.List(value.List(by.When...), value.Texts(by.Tags)))))
	}
	var settings []string
	for key, n := range value.Pairs(value.Join(p.Layer(by.Vars), p.Layer(by.Params))) {
		settings = append(settings, string(value.JSON(value.List(key, n))))
	}
	slices.Sort(settings)
	// Hosts get only a number, since the parameters may be secret.
	written := strings.Join(append(identity, settings...), "\x00")
	if role.Identity = slices.Index(p.identities, written) + 1; role.Identity == 0 {
		p.identities = append(p.identities, written)
		role.Identity = len(p.identities)
	}
	switch {
	case role.Included:
	case isDependency:
		p.Dependencies = append(p.Dependencies, role.FullName())
	default:
		p.Play.RoleNames = append(p.Play.RoleNames, role.FullName())
	}
	return role
}

func (p *Play) allowsDuplicates(dir string) bool {
	allows := value.Get(p.loadRoleMeta(dir), "allow_duplicates")
	return allows != nil && tasks.Yes(p.parseStaticBool(allows, "allow_duplicates"))
}

// loadRole loads the role directory that an entry, import or include refers to. It returns nil if there is none.
func (p *Play) loadRole(by *tasks.Task, a *tasks.RoleArgs, f tasks.Frame) *tasks.Task {
	path := p.findRoleDir(a.Name, f)
	switch opened := path + "\x00" + a.TasksFrom; {
	case path == "" && slices.Contains(p.Own, a.Name):
		p.addProblemAt(p.Pos(by), "%s is one of pgrun's own roles: list it under \"roles\" in a play", a.Name)
		return nil
	case path == "" && strings.Count(a.Name, ".") == 2:
		p.addUnsupportedAt(p.Pos(by), fmt.Sprintf("no installed collection has the role %s: run `ansible-galaxy "+
			"collection install %s`, or set collections_path", a.Name, strings.TrimSuffix(a.Name, filepath.Ext(a.Name))))
		return nil
	case path == "":
		p.addUnsupportedAt(p.Pos(by), fmt.Sprintf("there is no role %q in %s", a.Name, strings.Join(p.rolesPath(f), ", ")))
		return nil
	case slices.Contains(p.loading, opened):
		p.addProblemAt(p.Pos(by), "the role %s depends on itself", a.Name)
		return nil
	default:
		p.loading = append(p.loading, opened)
		defer func() { p.loading = p.loading[:len(p.loading)-1] }()
	}
	p.checkPlugins(path)
	t := p.newTask(nil, f)
	t.Role = p.newRole(by, a, path, by.Module == "" && len(f.Roles) > 0)
	f = f.Enter(by).Enter(t)
	for _, dependency := range tasks.Listed(value.Get(p.loadRoleMeta(path), "dependencies")) {
		t.Block = append(t.Block, p.parseRoleEntry(dependency, f))
	}
	if a.Public {
		p.Defaults, p.RoleVars = append(p.Defaults, t.Role.Defaults...), append(p.RoleVars, t.Role.Vars...)
	}
	t.Block = append(t.Block, p.newValidation(by, a, f)...)
	if file := p.roleFile(by, path, "tasks", a.TasksFrom); file != "" {
		t.Block = append(t.Block, p.loadTaskFile(file, f)...)
	}
	if file := p.roleFile(by, path, "handlers", a.HandlersFrom); file != "" {
		p.addHandlers(by, t.Role, p.loadTaskFile(file, f), f)
	}
	return t
}

// addHandlers adds a role's handlers to the play. The handlers get the role's variables and parameters, and inherit the
// same keywords as in Ansible.
func (p *Play) addHandlers(by *tasks.Task, role *tasks.Role, handlers []*tasks.Task, f tasks.Frame) {
	t := p.newTask(nil, f)
	t.Role, t.Vars, t.Params, t.Block = role, by.Vars, by.Params, handlers
	t.Become, t.BecomeUser, t.Environment = f.Become, f.BecomeUser, f.Environment
	if role.Handlers, t.ModuleDefaults = t.ID, f.ModuleDefaults; !role.Included {
		t.When = f.When
	}
	p.Handlers = append(p.Handlers, t)
}

// roleFile returns the path of a file in a role's subdirectory, such as tasks/, or "" if the file is missing. A missing
// file is an error only if the playbook names it explicitly.
func (p *Play) roleFile(by *tasks.Task, role, part, name string) string {
	path := findRoleFile(role, part, cmp.Or(name, "main"))
	if path == "" && name != "" {
		p.addProblemAt(p.Pos(by), "%s has no file %q", displayPath(filepath.Join(role, part)), name)
	}
	return path
}

func findRoleFile(role, part, name string) string {
	for _, end := range []string{".yml", ".yaml", ".json", ""} {
		if path := filepath.Join(role, part, name+end); osfile.Exists(path) {
			return path
		}
	}
	return ""
}

// loadRoleVars loads a role's defaults or vars from a file or a directory of files.
func (p *Play) loadRoleVars(by *tasks.Task, role, part, name string) []tasks.Layer {
	path := p.roleFile(by, role, part, name)
	if path == "" {
		return nil
	}
	if !osfile.IsDir(path) {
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
		p.addProblemAt(p.Pos(by), "%v", err)
	}
	return layers
}

func (p *Play) loadRoleMeta(role string) *yaml.Node {
	if path := p.roleFile(nil, role, "meta", ""); role != "" && path != "" {
		return p.Layer(p.VarFile(path, ""))
	}
	return nil
}
