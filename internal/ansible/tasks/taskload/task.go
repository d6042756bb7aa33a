package taskload

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

func (p *Play) newTask(n *yaml.Node, f tasks.Frame) *tasks.Task {
	pos := p.Files.Pos(n)
	t := &tasks.Task{ID: len(p.tasks) + 1, At: pos.String(), Dir: f.Dir}
	p.tasks, p.places = append(p.tasks, t), append(p.places, pos)
	if len(p.tasks) == mostTasks {
		p.problem(n, "more than %d tasks with all imports", mostTasks)
	}
	return t
}

// list reads a typed list of tasks. f has their roles and their folder.
func (p *Play) list(n *yaml.Node, f tasks.Frame) []*tasks.Task {
	if value.IsNull(n) || value.IsMap(n) && len(n.Content) == 0 {
		return nil
	}
	if n.Kind != yaml.SequenceNode {
		p.problem(n, "must be a list of tasks, each beginning with a dash")
		return nil
	}
	var list []*tasks.Task
	for _, item := range n.Content {
		switch {
		case len(p.tasks) >= mostTasks, value.IsNull(item):
		case !value.IsMap(item):
			p.problem(item, "a task is a mapping with the name of a module in it")
		case value.Get(item, "block") != nil:
			list = append(list, p.block(item, f))
		default:
			list = append(list, p.task(item, f))
		}
	}
	return list
}

func (p *Play) block(n *yaml.Node, f tasks.Frame) *tasks.Task {
	t := p.newTask(n, f)
	defer p.failIfFaulty(t, len(p.faults))
	t.Vars = p.variables(value.Get(n, "vars"))
	f.Vars = append(slices.Clip(f.Vars), t.Vars)
	for key, v := range value.Pairs(n) {
		switch key.Value {
		case "block":
			t.Block = p.list(v, f)
		case "rescue":
			t.Rescue = p.list(v, f)
		case "always":
			t.Always = p.list(v, f)
		case "name", "vars":
		default:
			if !p.keyword(&t.Keywords, key.Value, v) {
				p.unknown(key, "a block has no keyword", append(inherited(), "rescue", "always", "name", "vars"))
			}
		}
	}
	return t
}

// insteadOf says what to do without a well-known module of Ansible's; "" for another name.
func insteadOf(name string) string {
	for _, known := range []struct{ names, instead string }{
		{"apk dnf dnf5 pacman rpm_key seboolean sefcontext selinux yum yum_repository zypper",
			"it manages Debian and Ubuntu, so take out the tasks for other systems"},
		{"add_host group_by", "write groups into the inventory; the fact pgrun_leader says which host leads"},
		{"apt_key apt_repository", "write deb822_repository"},
		{"postgresql_db postgresql_ext postgresql_pg_hba postgresql_privs postgresql_schema postgresql_set " +
			"postgresql_user", "declare it in the section postgres of the inventory, or write postgresql_query"},
		{"fetch find git hostname locale_gen mount package_facts pause pip raw reboot service_facts synchronize " +
			"tempfile timezone", "write command or shell; docs/ansible.md lists what is supported"},
	} {
		if slices.Contains(strings.Fields(known.names), name) {
			return known.instead
		}
	}
	return ""
}

func (p *Play) unknown(key *yaml.Node, lacks string, known []string) {
	if why := unsupported(key.Value); why != "" {
		p.problem(key, "%s", why)
		return
	}
	short := key.Value[strings.LastIndex(key.Value, ".")+1:]
	if instead := insteadOf(short); instead != "" {
		p.problem(key, "pgrun has no module %q: %s", key.Value, instead)
		return
	}
	hint := config.Suggest(short, known)
	if hint == "" {
		hint = ": docs/ansible.md lists what is supported"
	}
	p.problem(key, "%s %q%s", lacks, key.Value, hint)
}

func (p *Play) task(n *yaml.Node, f tasks.Frame) *tasks.Task {
	t, before := p.newTask(n, f), len(p.faults)
	defer p.failIfFaulty(t, before)
	actions := p.taskKeys(t, n)
	if name := value.Get(n, "name"); !value.IsNull(name) {
		t.Name = p.scalar(name, "name")
	}
	t.Vars = p.variables(value.Get(n, "vars"))
	switch {
	case len(actions) == 2:
		p.action(t, actions[0], actions[1], value.Get(n, "args"))
	case len(actions) > 2:
		p.problem(actions[2], "the task has both %s and %s: make two tasks, or indent a parameter below its module",
			actions[0].Value, actions[2].Value)
	case len(p.faults) == before:
		p.problem(n, "the task names no module")
	}
	if t.Module != "" {
		p.expand(t, n, f)
	}
	return t
}

// taskKeys reads the keywords of a task, and returns the keys and values that name a module.
func (p *Play) taskKeys(t *tasks.Task, n *yaml.Node) (actions []*yaml.Node) {
	for key, v := range value.Pairs(n) {
		_, isModule := p.Catalog.Find(key.Value)
		switch name := key.Value; {
		case name == "action", name == "local_action":
			actions = append(actions, p.namedAction(t, key, v)...)
		case name == "loop", strings.HasPrefix(name, "with_"):
			p.loop(t, key, v, value.Get(n, "loop_control"))
		case slices.Contains(own(), name):
			p.taskKeyword(t, name, v)
		case p.keyword(&t.Keywords, name, v):
		case isModule:
			actions = append(actions, key, v)
		default:
			p.unknown(key, "pgrun has no module or keyword", slices.Concat(p.Catalog.Names(), inherited(), own()))
		}
	}
	return actions
}

// namedAction reads action and local_action, whose values begin with the module.
func (p *Play) namedAction(t *tasks.Task, key, n *yaml.Node) []*yaml.Node {
	if key.Value == "local_action" {
		t.DelegateTo = value.Text("localhost")
	}
	name, rest, _ := strings.Cut(strings.TrimSpace(n.Value), " ")
	args := p.made(rest, n)
	if module := value.Get(n, "module"); module != nil {
		name, args = module.Value, value.Only(n, func(name string) bool { return name != "module" })
	}
	if _, known := p.Catalog.Find(name); !known {
		p.unknown(p.made(name, n), "pgrun has no module", p.Catalog.Names())
		return nil
	}
	return []*yaml.Node{p.made(name, n), args}
}
