package taskload

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

func (p *Play) newTask(n *yaml.Node, f tasks.Frame) *tasks.Task {
	pos := p.Files.Pos(n)
	t := &tasks.Task{ID: len(p.tasks) + 1, At: pos.String(), Dir: f.Dir}
	p.tasks, p.positions = append(p.tasks, t), append(p.positions, pos)
	if len(p.tasks) == maxTasks {
		p.addProblem(n, "the playbook has more than %d tasks, counting all imports", maxTasks)
	}
	return t
}

// parseTaskList parses a typed list of tasks. f supplies their roles and directory.
func (p *Play) parseTaskList(n *yaml.Node, f tasks.Frame) []*tasks.Task {
	if value.IsNull(n) || value.IsMap(n) && len(n.Content) == 0 {
		return nil
	}
	if n.Kind != yaml.SequenceNode {
		p.addProblem(n, "must be a list of tasks, each beginning with a dash")
		return nil
	}
	var list []*tasks.Task
	for _, item := range n.Content {
		switch {
		case len(p.tasks) >= maxTasks, value.IsNull(item):
		case !value.IsMap(item):
			p.addProblem(item, "a task must be a mapping that contains a module name")
		case value.Get(item, "block") != nil:
			list = append(list, p.parseBlock(item, f))
		default:
			list = append(list, p.parseTask(item, f))
		}
	}
	return list
}

func (p *Play) parseBlock(n *yaml.Node, f tasks.Frame) *tasks.Task {
	t := p.newTask(n, f)
	defer p.beginTask(t)()
	p.hasDefaults = p.hasDefaults || value.Get(n, "module_defaults") != nil
	t.Vars = p.parseVars(value.Get(n, "vars"))
	f.Vars = append(slices.Clip(f.Vars), t.Vars)
	for key, v := range value.Pairs(n) {
		switch key.Value {
		case "block":
			t.Block = p.parseTaskList(v, f)
		case "rescue":
			t.Rescue = p.parseTaskList(v, f)
		case "always":
			t.Always = p.parseTaskList(v, f)
		case "name", "vars":
		default:
			if !p.parseKeyword(&t.Keywords, key.Value, v, f) {
				p.reportUnknownKey(key, "a block has no keyword", append(inheritedKeywords(), "rescue", "always", "name", "vars"))
			}
		}
	}
	return t
}

// moduleAlternative suggests a replacement for a well-known Ansible module that pgrun lacks, or returns "".
func moduleAlternative(name string) string {
	for _, known := range []struct{ names, instead string }{
		{"apk dnf dnf5 homebrew openbsd_pkg pacman pkgng portage rpm_key seboolean sefcontext selinux seport yum " +
			"yum_repository zypper zypper_repository",
			"pgrun manages Debian and Ubuntu, so remove the tasks for other systems"},
		{"add_host group_by", "define groups in the inventory; the fact pgrun_leader is true on the leader"},
		{"apt_key", "use deb822_repository"},
		{"postgresql_pg_hba postgresql_schema postgresql_set",
			"declare the object or setting in the postgres section of the inventory, or use postgresql_query"},
		{"git pip raw synchronize ufw", "use the command or shell module; docs/ansible.md lists what is supported"},
	} {
		if slices.Contains(strings.Fields(known.names), name) {
			return known.instead
		}
	}
	return ""
}

func (p *Play) reportUnknownKey(key *yaml.Node, lacks string, known []string) {
	if why := unsupportedMessage(key.Value); why != "" {
		p.addUnsupported(key, why)
		return
	}
	short := key.Value[strings.LastIndex(key.Value, ".")+1:]
	if file := p.pythonModules[short]; file != "" {
		p.addUnsupported(key, fmt.Sprintf("pgrun runs no Python, and so not the module %s: use the command or script "+
			"module", file))
		return
	}
	if instead := moduleAlternative(short); instead != "" {
		p.addUnsupported(key, fmt.Sprintf("pgrun has no module %q: %s", key.Value, instead))
		return
	}
	hint := spelling.SuggestTypo(short, known)
	hint = cmp.Or(hint, ": docs/ansible.md lists what is supported")
	p.addUnsupported(key, fmt.Sprintf("%s %q%s", lacks, key.Value, hint))
}

func (p *Play) parseTask(n *yaml.Node, f tasks.Frame) *tasks.Task {
	t, before := p.newTask(n, f), len(p.faults)
	defer p.beginTask(t)()
	actions := p.parseTaskKeys(t, n, f)
	if name := value.Get(n, "name"); !value.IsNull(name) {
		t.Name = p.parseScalar(name, "name")
	}
	t.Vars = p.parseVars(value.Get(n, "vars"))
	switch {
	case len(actions) == 2:
		p.parseAction(t, actions[0], actions[1], value.Get(n, "args"), f)
	case len(actions) > 2:
		p.addProblem(actions[2], "the task has both %s and %s: split it into two tasks, or, if one is a parameter, indent "+
			"it below its module",
			actions[0].Value, actions[2].Value)
	case len(p.faults) == before:
		p.addProblem(n, "the task names no module")
	}
	if t.Module != "" {
		p.expandInclude(t, n, f)
	}
	return t
}

// parseTaskKeys parses the keywords of a task. It returns the YAML key and value of each module that the task names.
func (p *Play) parseTaskKeys(t *tasks.Task, n *yaml.Node, f tasks.Frame) (actions []*yaml.Node) {
	for key, v := range value.Pairs(n) {
		_, isModule := p.Catalog.Find(key.Value)
		switch name := key.Value; {
		case name == "action", name == "local_action":
			actions = append(actions, p.parseNamedAction(t, key, v)...)
		case name == "loop", strings.HasPrefix(name, "with_"):
			p.parseLoop(t, key, v, value.Get(n, "loop_control"))
		case slices.Contains(taskKeywords(), name):
			p.parseTaskKeyword(t, name, v)
		case p.parseKeyword(&t.Keywords, name, v, f):
		case isModule:
			actions = append(actions, key, v)
		default:
			p.reportUnknownKey(key, "pgrun has no module or keyword", slices.Concat(p.Catalog.Names(), inheritedKeywords(),
				taskKeywords()))
		}
	}
	return actions
}

// parseNamedAction parses action and local_action, whose values start with the module name.
func (p *Play) parseNamedAction(t *tasks.Task, key, n *yaml.Node) []*yaml.Node {
	if key.Value == "local_action" {
		t.DelegateTo = value.Text("localhost")
	}
	name, rest, _ := strings.Cut(strings.TrimSpace(n.Value), " ")
	args := p.derivedString(rest, n)
	if module := value.Get(n, "module"); module != nil {
		name, args = module.Value, value.Only(n, func(name string) bool { return name != "module" })
	}
	if _, known := p.Catalog.Find(name); !known {
		p.reportUnknownKey(p.derivedString(name, n), "pgrun has no module", p.Catalog.Names())
		return nil
	}
	return []*yaml.Node{p.derivedString(name, n), args}
}
