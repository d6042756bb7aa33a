package inventory

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
)

// TaskVars are the variables that tasks and templates see of a host. Each is a mapping of typed nodes, whose
// places Files knows. Templates are not rendered, and the sources of secrets not asked.
type TaskVars struct {
	// Own has those of the inventory. A mapping replaces that of a lower level, as in Ansible, but for the
	// sections of roles, which are merged.
	Own   *yaml.Node
	Extra *yaml.Node // of -e
	// Magic has inventory_hostname, inventory_hostname_short, group_names, groups, inventory_dir, inventory_file
	// and playbook_dir.
	Magic *yaml.Node
}

// TaskVars returns the variables of a host for tasks. Hosts share the nodes that they have in common.
func (i *Inventory) TaskVars(h *Host) TaskVars {
	i.templates.mu.Lock()
	defer i.templates.mu.Unlock()
	return i.taskVars(h)
}

func (i *Inventory) taskVars(h *Host) TaskVars {
	own := h.layers[:max(len(h.layers)-len(i.extra), 0)]
	return TaskVars{Own: i.replacing(h, own), Extra: i.replacing(h, i.extra), Magic: i.magic(h)}
}

// replacing returns the variables of layers, of which the last one that has a variable sets all of it.
func (i *Inventory) replacing(h *Host, layers []layer) *yaml.Node {
	vars, places := value.Map(), map[string]int{}
	for _, layer := range layers {
		for key, n := range value.Pairs(layer.node) {
			if merged := value.Get(h.Vars, key.Value); merged != nil && slices.Contains(i.Sections, key.Value) {
				n = merged
			}
			if at, known := places[key.Value]; known {
				vars.Content[at] = i.typed(n)
				continue
			}
			places[key.Value] = len(vars.Content) + 1
			vars.Content = append(vars.Content, key, i.typed(n))
		}
	}
	return vars
}

func (i *Inventory) typed(n *yaml.Node) *yaml.Node {
	typed, known := i.templates.typed[n]
	if !known {
		typed = value.Typed(n, i.Files.Adopt)
		i.templates.typed[n] = typed
	}
	return typed
}

func (i *Inventory) magic(h *Host) *yaml.Node {
	var groups []string
	for _, g := range h.ancestors() {
		if g.name != "all" {
			groups = append(groups, g.name)
		}
	}
	slices.Sort(groups)
	short := h.Name
	if strings.Trim(short, "0123456789.") != "" { // an IP address stays whole
		short, _, _ = strings.Cut(short, ".")
	}
	magic := value.Set(value.Map(), "inventory_hostname", value.Text(h.Name))
	value.Set(magic, "inventory_hostname_short", value.Text(short))
	value.Set(magic, "group_names", value.Texts(groups))
	value.Set(magic, "groups", i.hostsByGroup())
	value.Set(magic, "playbook_dir", value.Text(i.absolute(i.playbook)))
	if file := h.pos.File; file != "" && !slices.Contains(i.lists, file) {
		value.Set(magic, "inventory_file", value.Text(i.absolute(file)))
		value.Set(magic, "inventory_dir", value.Text(filepath.Dir(i.absolute(file))))
	}
	return magic
}

func (i *Inventory) absolute(path string) string {
	return filepath.Clean(config.Absolute(i.working, path))
}

// hostsByGroup returns the variable groups.
func (i *Inventory) hostsByGroup() *yaml.Node {
	if i.templates.groups != nil {
		return i.templates.groups
	}
	groups := value.Map()
	for _, g := range i.groups {
		names := value.List()
		for _, h := range i.of(g) {
			names.Content = append(names.Content, value.Text(h.Name))
		}
		groups.Content = append(groups.Content, value.Text(g.name), names)
	}
	i.templates.groups = groups
	return groups
}

// InvolveTasks says on which hosts a run has tasks, and which variables they name. It reports files of variables
// of those hosts that could not be read. Call it before Involve and CheckKeys, which then take the named variables
// for known, and an unknown one of -e for no more than a warning.
func (i *Inventory) InvolveTasks(hosts []*Host, named []string, p *config.Problems) {
	if len(hosts)+len(named) == 0 {
		return
	}
	i.tasked, i.taskNames = setOf(hosts), named
	told := p.Warnings()
	if failed, ok := errors.AsType[*config.Error](p.Err()); ok {
		told = append(told, failed.Problems...)
	}
	others := i.forgetOthers(func(h *Host) bool { return i.tasked[h] }, p)
	i.setAside = slices.DeleteFunc(told, func(problem config.Problem) bool { return !others[problem.Pos.File] })
}
