package taskload

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/base/wildcard"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// Play holds the tasks of a play. It can load more later, because the name of an included file may depend on the host.
type Play struct {
	tasks.Play
	*Library
	Dir string // the playbook directory

	node        *yaml.Node
	hasTasks    bool     // the play has tasks, or sets gather_facts
	hasDefaults bool     // module_defaults may supply required parameters
	collections []string // in which short role names are searched
	bodies      map[string]*loadedBody
	openBody    *loadedBody // the include that is being loaded, or nil
	varFiles    map[string]loadedVars
	varsFiles   []string // the paths of Vars[1:]
	stale       bool     // files may have changed since the playbook was loaded
	loading     []string // files and roles currently being loaded
	notified    []*yaml.Node
	identities  []string // of the roles, with their parameters
	lastSetupID int      // the last of the tasks that gather facts and read vars_files
}

// PlayKeys returns the play keys that this package handles.
func PlayKeys() []string {
	return strings.Fields(`become become_method become_user check_mode collections connection diff environment
		force_handlers gather_facts gather_subset handlers ignore_errors no_log post_tasks pre_tasks run_once strategy
		tasks timeout vars vars_files module_defaults`)
}

// Begin loads the parts of a play that come before its roles.
func (l *Library) Begin(n *yaml.Node, file string) *Play {
	dir, _ := filepath.Abs(filepath.Dir(file)) // on error no file is found, which is reported later
	own := value.Map()
	for key, v := range value.Pairs(n) {
		if slices.Contains(PlayKeys(), key.Value) || key.Value == "any_errors_fatal" {
			own.Content = append(own.Content, l.toTyped(key), l.toTyped(v))
		}
	}
	p := &Play{Library: l, Dir: dir, node: own, bodies: map[string]*loadedBody{}, varFiles: map[string]loadedVars{}}
	p.Root, p.ForceHandlers = p.newTask(n, tasks.Frame{Dir: dir}), l.ForcesHandlers
	p.checkPlugins(dir)
	p.Vars = []tasks.Layer{p.parseVars(value.Get(own, "vars"))}
	for key, v := range value.Pairs(own) {
		p.parsePlayKey(key.Value, v)
	}
	p.addFactGathering()
	p.loadVarsFiles()
	p.lastSetupID = len(l.tasks)
	p.addSection("pre_tasks")
	return p
}

func (p *Play) parsePlayKey(name string, n *yaml.Node) {
	switch name {
	case "any_errors_fatal": // the caller reports an invalid value
		yes, _ := value.Boolean(n)
		p.Root.AnyErrorsFatal = value.Bool(yes)
	case "force_handlers":
		p.ForceHandlers = tasks.Yes(p.parseStaticBool(n, name))
	case "strategy":
		known, err := p.renderEarly(n, p.rootFrame())
		if err != nil {
			p.addProblem(n, "strategy: %v", err)
			return
		}
		strategy := strings.TrimPrefix(known.Value, "ansible.builtin.")
		if strategy != "linear" && strategy != "free" {
			p.addProblem(n, "strategy: pgrun supports only free (its default) and linear")
		}
		p.Root.Linear = value.Bool(strategy == "linear")
	default:
		p.parseKeyword(&p.Root.Keywords, name, n, p.rootFrame())
	}
}

func (p *Play) rootFrame() tasks.Frame { return tasks.Frame{Dir: p.Dir} }

// addImplicitTask adds a step that is not written in the playbook.
func (p *Play) addImplicitTask(at *yaml.Node, name, module string, args *yaml.Node) *tasks.Task {
	t := p.newTask(at, p.rootFrame())
	t.Name, t.Module, t.Args = value.Text(name), module, args
	t.Tags, t.RunOnce = []string{tasks.TagAlways}, value.Bool(false)
	p.Root.Block = append(p.Root.Block, t)
	return t
}

func (p *Play) addFactGathering() {
	if n := value.Get(p.node, "gather_facts"); n != nil {
		if p.hasTasks = tasks.Yes(p.parseStaticBool(n, "gather_facts")); !p.hasTasks {
			return
		}
	}
	args := value.Map()
	if subset := value.Get(p.node, "gather_subset"); subset != nil {
		value.Set(args, "gather_subset", subset)
	}
	p.addImplicitTask(p.node, "Gathering Facts", tasks.Setup, args)
}

// loadVarsFiles loads the vars_files entries until it reaches one whose name is a template. That entry and all later
// ones become include_vars steps, so the files are still applied in order.
func (p *Play) loadVarsFiles() {
	later := false
	for _, entry := range tasks.Listed(value.Get(p.node, "vars_files")) {
		p.checkTemplates(entry)
		if plain := value.IsText(entry) && !value.IsTemplate(entry); plain && !later && p.addVarsFile(entry) {
			continue
		}
		later = true
		t := p.addImplicitTask(entry, "vars_files", tasks.IncludeVars, value.Set(value.Map(), "file", entry))
		t.PlayVars = true
		if entry.Kind == yaml.SequenceNode {
			t.Loop = &tasks.Loop{Items: entry, Lookup: variables.LookupFirstFound, Var: "item"}
			value.Set(t.Args, "file", value.Written("{{ item }}"))
		}
	}
}

// addVarsFile returns false if the file is missing, and an earlier play may yet write it.
func (p *Play) addVarsFile(name *yaml.Node) bool {
	path, err := p.fileFinder(p.rootFrame(), variables.FolderVars).Find(variables.FolderVars, name.Value)
	switch {
	case err == nil:
		p.Vars, p.varsFiles = append(p.Vars, p.VarFile(path, "")), append(p.varsFiles, path)
	case p.Root.ID > 1:
		return false
	default:
		p.addProblem(name, "%v", err)
	}
	return true
}

func (p *Play) fileFinder(f tasks.Frame, dir string) variables.Files {
	return variables.Files{Store: variables.Disk{Files: p.Files}, Search: f.Search(dir, p.Dir)}
}

// addSection adds the tasks under a play key such as pre_tasks, followed by a handler flush.
func (p *Play) addSection(key string) {
	n := value.Get(p.node, key)
	if n == nil && key == "pre_tasks" {
		return
	}
	p.hasTasks = p.hasTasks || n != nil
	p.Root.Block = append(p.Root.Block, p.parseTaskList(n, p.rootFrame())...)
	p.addImplicitTask(p.node, "", tasks.Meta, value.Set(value.Map(), "action", value.Text(tasks.MetaFlush)))
}

// Selected reports whether the tags select any task of the play.
func (p *Play) Selected(only, skip []string) bool {
	return tasks.Selection{Only: only, Skip: skip}.Reaches(p.Root, nil)
}

// Steps returns how many steps the play has so far.
func (p *Play) Steps() int { return len(p.Root.Block) }

// End loads the parts of a play that come after its roles, and reports whether the play has tasks.
func (p *Play) End() bool {
	p.addSection("tasks")
	p.addSection("post_tasks")
	own := p.newTask(nil, p.rootFrame())
	own.Block = p.parseTaskList(value.Get(p.node, "handlers"), p.rootFrame())
	p.Handlers = append(p.Handlers, own)
	p.checkNotified()
	return p.hasTasks
}

// Early renders a value at load time, before hosts are known, using the play's variables.
func (p *Play) Early(n *yaml.Node) (*yaml.Node, error) {
	return p.renderEarly(p.toTyped(n), p.rootFrame())
}

func (p *Play) renderEarly(n *yaml.Node, f tasks.Frame) (*yaml.Node, error) {
	return p.Library.Early(n, p.Dir, f.Order(&p.Play, tasks.State{}, p.Layer)...)
}

// Sets looks up a variable among the play's own variables. It returns the YAML key node of the definition, or nil.
func (p *Play) Sets(name string) *yaml.Node {
	for _, id := range p.Vars {
		if layer := p.Layer(id); layer != nil {
			if key, _ := yamlnode.Get(layer, name); key != nil {
				return key
			}
		}
	}
	return nil
}

// parseVars parses the vars keyword.
func (p *Play) parseVars(n *yaml.Node) tasks.Layer {
	if value.IsNull(n) {
		return 0
	}
	if !value.IsMap(n) {
		p.addProblem(n, "vars: must be a mapping (name: value)")
		return 0
	}
	return p.addLayer(n)
}

// displayPath makes a path relative to the working directory, if the path is inside that directory.
func displayPath(path string) string {
	here, _ := filepath.Abs(".") // on error the path stays absolute
	return strings.TrimPrefix(path, here+"/")
}

// checkNotified records each "notify" entry that matches no handler. It skips the check if more handlers may be loaded
// at run time.
func (p *Play) checkNotified() {
	var names []string
	open := slices.ContainsFunc(p.tasks[p.Root.ID:], func(t *tasks.Task) bool {
		return t.Includes() && slices.ContainsFunc(t.Args.Content, value.IsTemplate)
	})
	tasks.Each(p.Handlers, p.rootFrame(), func(t *tasks.Task, f tasks.Frame) {
		names = append(names, t.Listen...)
		if t.Name != nil {
			names = append(names, t.Name.Value, f.Role().Name+" : "+t.Name.Value, f.Role().FullName()+" : "+t.Name.Value)
			open = open || value.IsTemplate(t.Name)
		}
	})
	for _, n := range p.notified {
		if !open && !value.IsTemplate(n) && !slices.Contains(names, n.Value) {
			why := fmt.Sprintf("notify: the play has no handler %q%s", n.Value, spelling.Suggest(n.Value, names))
			p.Unhandled[n] = config.Problem{Pos: p.Files.Pos(n), Message: why}
		}
	}
}

// AdHoc sets the play to a single task whose result is shown.
func (p *Play) AdHoc(task *yaml.Node) {
	p.Root.Block = p.parseTaskList(p.toTyped(value.List(task)), p.rootFrame())
	for _, t := range p.Root.Block {
		t.Show = true
	}
}

// SkipUntil removes the tasks before the first whose name matches, and reports whether there is one. That task's play
// still gathers facts and reads vars_files.
func (p *Play) SkipUntil(pattern string) (found bool) {
	tasks.Each(p.Root.Block, tasks.Frame{}, func(t *tasks.Task, f tasks.Frame) {
		name := cmp.Or(t.Name, value.Text(t.Module)).Value
		for _, name := range []string{name, f.Role().FullName() + " : " + name} {
			found = found || name == pattern || wildcard.Match(pattern, name)
		}
		if !found && t.ID > p.lastSetupID {
			*t = tasks.Task{ID: t.ID}
		}
	})
	return found
}
