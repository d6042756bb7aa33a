package inventory

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/inputfile"
)

// TaskVars are a host's variables as tasks and templates see them. Each field is a mapping of typed nodes, whose
// positions are recorded in Files. Templates are not rendered, and secrets are not fetched.
type TaskVars struct {
	// Own holds the inventory variables. As in Ansible, a mapping replaces one of lower precedence, except that role
	// sections are merged.
	Own   *yaml.Node
	Extra *yaml.Node // from -e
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
	return TaskVars{Own: i.flattenLayers(h, own), Extra: i.flattenLayers(h, i.extra), Magic: i.magicVars(h)}
}

// flattenLayers combines layers so that the last layer that sets a variable replaces its whole value.
func (i *Inventory) flattenLayers(h *Host, layers []layer) *yaml.Node {
	vars, places := value.Map(), map[string]int{}
	for _, layer := range layers {
		for key, n := range value.Pairs(layer.node) {
			if merged := value.Get(h.Vars, key.Value); merged != nil && slices.Contains(i.Sections, key.Value) {
				n = merged
			}
			if at, known := places[key.Value]; known {
				vars.Content[at] = i.typedNode(n)
				continue
			}
			places[key.Value] = len(vars.Content) + 1
			vars.Content = append(vars.Content, key, i.typedNode(n))
		}
	}
	return vars
}

func (i *Inventory) typedNode(n *yaml.Node) *yaml.Node {
	typed, known := i.templates.typed[n]
	if !known {
		typed = value.Typed(n, i.Files.Adopt)
		i.templates.typed[n] = typed
	}
	return typed
}

func (i *Inventory) magicVars(h *Host) *yaml.Node {
	var groups []string
	for _, g := range h.groupsByPrecedence() {
		if g.name != "all" {
			groups = append(groups, g.name)
		}
	}
	slices.Sort(groups)
	short := h.Name
	if strings.Trim(short, "0123456789.") != "" { // do not shorten an IP address
		short, _, _ = strings.Cut(short, ".")
	}
	magic := value.Set(value.Map(), "inventory_hostname", value.Text(h.Name))
	value.Set(magic, "inventory_hostname_short", value.Text(short))
	value.Set(magic, "group_names", value.Texts(groups))
	value.Set(magic, "groups", i.hostsByGroup())
	value.Set(magic, "playbook_dir", value.Text(i.absPath(i.playbook)))
	if file := h.pos.File; file != "" && !slices.Contains(i.lists, file) {
		value.Set(magic, "inventory_file", value.Text(i.absPath(file)))
		value.Set(magic, "inventory_dir", value.Text(filepath.Dir(i.absPath(file))))
	}
	return magic
}

func (i *Inventory) absPath(path string) string {
	return filepath.Clean(inputfile.Absolute(i.working, path))
}

// hostsByGroup returns the value of the magic variable "groups".
func (i *Inventory) hostsByGroup() *yaml.Node {
	if i.templates.groups != nil {
		return i.templates.groups
	}
	groups := value.Map()
	for _, g := range i.groups {
		names := value.List()
		for _, h := range i.hostsOf(g) {
			names.Content = append(names.Content, value.Text(h.Name))
		}
		groups.Content = append(groups.Content, value.Text(g.name), names)
	}
	i.templates.groups = groups
	return groups
}

// InvolveTasks records which hosts run tasks and which variables the tasks use. It reports unreadable variable files of
// those hosts. Call it before Involve and CheckKeys. CheckKeys then accepts the tasks' variables, and only warns about
// an unknown -e variable.
func (i *Inventory) InvolveTasks(hosts []*Host, named []string, p *config.Problems) {
	if len(hosts)+len(named) == 0 {
		return
	}
	i.tasked, i.taskNames = setOf(hosts), named
	reported := p.Warnings()
	if failed, ok := errors.AsType[*config.Error](p.Err()); ok {
		reported = append(reported, failed.Problems...)
	}
	others := i.forgetOthers(func(h *Host) bool { return i.tasked[h] }, p)
	i.setAside = slices.DeleteFunc(reported, func(problem config.Problem) bool { return !others[problem.Pos.File] })
}
