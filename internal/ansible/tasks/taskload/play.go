package taskload

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"
)

// Play is the tasks of a play, and what reads more of them: the name of an included file may depend on the host.
type Play struct {
	tasks.Play
	*Library
	Dir string // of the playbook

	node     *yaml.Node
	asked    bool // the play has tasks, or asks for facts
	bodies   map[string]*tasks.Task
	varFiles map[string]tasks.Layer
	applied  []string // roles with their parameters
	open     []string // files and roles that are being read
	notified []*yaml.Node
}

// PlayKeys returns the keys of a play that are read here.
func PlayKeys() []string {
	return strings.Fields(`become become_method become_user check_mode collections connection diff environment
		force_handlers gather_facts gather_subset handlers ignore_errors no_log post_tasks pre_tasks run_once strategy
		tasks timeout vars vars_files`)
}

// Begin reads a play up to its roles.
func (l *Library) Begin(n *yaml.Node, file string) *Play {
	dir, _ := filepath.Abs(filepath.Dir(file)) // without a working folder no file is found, which is told then
	own := value.Map()
	for key, v := range value.Pairs(n) {
		if slices.Contains(PlayKeys(), key.Value) || key.Value == "any_errors_fatal" {
			own.Content = append(own.Content, l.typed(key), l.typed(v))
		}
	}
	p := &Play{Library: l, Dir: dir, node: own, bodies: map[string]*tasks.Task{}, varFiles: map[string]tasks.Layer{}}
	p.Root = p.newTask(n, tasks.Frame{Dir: dir})
	p.Vars = []tasks.Layer{p.variables(value.Get(own, "vars"))}
	for key, v := range value.Pairs(own) {
		p.playKey(key.Value, v)
	}
	p.facts()
	p.varsFiles()
	p.section("pre_tasks")
	return p
}

func (p *Play) playKey(name string, n *yaml.Node) {
	switch name {
	case "any_errors_fatal": // the caller reports a wrong one
		yes, _ := value.Boolean(n)
		p.Root.AnyErrorsFatal = value.Bool(yes)
	case "force_handlers":
		p.ForceHandlers = tasks.Yes(p.literal(n, name))
	case "strategy":
		if n.Value != "linear" && n.Value != "free" {
			p.problem(n, "strategy: pgrun has free, which is its default, and linear")
		}
		p.Root.Linear = value.Bool(n.Value == "linear")
	default:
		p.keyword(&p.Root.Keywords, name, n)
	}
}

func (p *Play) frame() tasks.Frame { return tasks.Frame{Dir: p.Dir} }

// implicit adds a step that nobody has written.
func (p *Play) implicit(at *yaml.Node, name, module string, args *yaml.Node) *tasks.Task {
	t := p.newTask(at, p.frame())
	t.Name, t.Module, t.Args = value.Text(name), module, args
	t.Tags, t.RunOnce = []string{tasks.TagAlways}, value.Bool(false)
	p.Root.Block = append(p.Root.Block, t)
	return t
}

func (p *Play) facts() {
	if n := value.Get(p.node, "gather_facts"); n != nil {
		if p.asked = tasks.Yes(p.literal(n, "gather_facts")); !p.asked {
			return
		}
	}
	args := value.Map()
	if subset := value.Get(p.node, "gather_subset"); subset != nil {
		value.Set(args, "gather_subset", subset)
	}
	p.implicit(p.node, "Gathering Facts", tasks.Setup, args)
}

// varsFiles reads the files whose names are plain. From the first that is not, they are included by steps, which
// keeps their order.
func (p *Play) varsFiles() {
	later := false
	for _, entry := range tasks.Listed(value.Get(p.node, "vars_files")) {
		p.checked(entry)
		if plain := value.IsText(entry) && !value.IsTemplate(entry); plain && !later {
			p.Vars = append(p.Vars, p.namedVars(entry, entry.Value))
			continue
		}
		later = true
		t := p.implicit(entry, "vars_files", tasks.IncludeVars, value.Set(value.Map(), "file", entry))
		t.PlayVars = true
		if entry.Kind == yaml.SequenceNode {
			t.Loop = &tasks.Loop{Items: entry, Lookup: variables.LookupFirstFound, Var: "item"}
			value.Set(t.Args, "file", value.Written("{{ item }}"))
		}
	}
}

func (p *Play) namedVars(at *yaml.Node, name string) tasks.Layer {
	path, err := p.finder(p.frame(), variables.FolderVars).Find(variables.FolderVars, name)
	if err != nil {
		p.problem(at, "%v", err)
		return 0
	}
	return p.VarFile(path, "")
}

func (p *Play) finder(f tasks.Frame, folder string) variables.Files {
	return variables.Files{Store: variables.Disk{Files: p.Files}, Search: f.Search(folder, p.Dir)}
}

// section adds the tasks below a key, and runs the handlers after them.
func (p *Play) section(key string) {
	n := value.Get(p.node, key)
	if n == nil && key != "tasks" {
		return
	}
	p.asked = p.asked || n != nil
	p.Root.Block = append(p.Root.Block, p.list(n, p.frame())...)
	p.implicit(p.node, "", tasks.Meta, value.Set(value.Map(), "action", value.Text(tasks.MetaFlush)))
}

// Selected reports whether the tags let any task of the play run.
func (p *Play) Selected(only, skip []string) bool {
	return tasks.Selection{Only: only, Skip: skip}.Reaches(p.Root, nil)
}

// Steps returns how many steps the play has so far.
func (p *Play) Steps() int { return len(p.Root.Block) }

// End reads the rest of the play, and reports whether it has tasks.
func (p *Play) End() bool {
	p.section("tasks")
	p.section("post_tasks")
	own := p.list(value.Get(p.node, "handlers"), p.frame())
	var static, included []*tasks.Task
	for _, t := range p.Handlers {
		if t.Role != nil && t.Role.IncludedBy != 0 {
			included = append(included, t)
		} else {
			static = append(static, t)
		}
	}
	p.Handlers = slices.Concat(static, own, included)
	p.checkNotified()
	return p.asked
}

// Early renders what must be known before there are hosts, with the variables of the play.
func (p *Play) Early(n *yaml.Node) (*yaml.Node, error) { return p.early(p.typed(n), p.frame()) }

func (p *Play) early(n *yaml.Node, f tasks.Frame) (*yaml.Node, error) {
	return p.Library.Early(n, p.Dir, f.Order(&p.Play, tasks.State{}, p.Layer)...)
}

// Sets returns the key by which the play's own variables define a name, or nil.
func (p *Play) Sets(name string) *yaml.Node {
	for _, id := range p.Vars {
		if layer := p.Layer(id); layer != nil {
			if key, _ := config.Get(layer, name); key != nil {
				return key
			}
		}
	}
	return nil
}

// variables reads vars.
func (p *Play) variables(n *yaml.Node) tasks.Layer {
	if value.IsNull(n) {
		return 0
	}
	if !value.IsMap(n) {
		p.problem(n, "vars: must be a mapping (name: value)")
		return 0
	}
	return p.addLayer(n)
}

// Readable reports whether VarFile has read a file.
func (p *Play) Readable(path, name string) bool {
	_, known := p.varFiles[tasks.VarsKey(path, name)]
	return known
}

// VarFile reads a file of variables, which stand below a name if there is one.
func (p *Play) VarFile(path, name string) tasks.Layer {
	key := tasks.VarsKey(path, name)
	if id, known := p.varFiles[key]; known {
		return id
	}
	vars := p.Files.LoadVars(shown(path), p.Problems)
	if vars == nil {
		p.faults = append(p.faults, shown(path)+" cannot be read")
		return 0
	}
	if vars = p.typed(vars); name != "" {
		vars = value.Set(value.Map(), name, vars)
	}
	p.varFiles[key] = p.addLayer(vars)
	return p.varFiles[key]
}

// shown returns a path as the user would type it.
func shown(path string) string {
	here, _ := filepath.Abs(".") // without it the path stays whole
	return strings.TrimPrefix(path, here+"/")
}

// checkNotified reports names in notify that no handler has, unless more handlers may come.
func (p *Play) checkNotified() {
	var names []string
	open := slices.ContainsFunc(p.tasks[p.Root.ID:], func(t *tasks.Task) bool {
		return t.Includes() && slices.ContainsFunc(t.Args.Content, value.IsTemplate)
	})
	tasks.Each(p.Handlers, p.frame(), func(t *tasks.Task, f tasks.Frame) {
		names = append(names, t.Listen...)
		if t.Name != nil {
			names, open = append(names, t.Name.Value, f.Role().Name+" : "+t.Name.Value), open || value.IsTemplate(t.Name)
		}
	})
	for _, n := range p.notified {
		if !open && !value.IsTemplate(n) && !slices.Contains(names, n.Value) {
			p.problem(n, "notify: the play has no handler %q%s", n.Value, config.Suggest(n.Value, names))
		}
	}
}

// AdHoc makes the play one task, whose result is shown.
func (p *Play) AdHoc(task *yaml.Node) {
	p.Root.Block = p.list(p.typed(value.List(task)), p.frame())
	for _, t := range p.Root.Block {
		t.Show = true
	}
}
