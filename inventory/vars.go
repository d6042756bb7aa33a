package inventory

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
)

// folders returns where group_vars and host_vars are, in the order of
// precedence: beside each source, then beside the playbook. Of a folder that
// comes up again only the last place counts, since Ansible reads it again
// there.
func (l *loader) folders(paths []string, playbook string) []string {
	var folders []string
	for _, path := range paths {
		if slices.Contains(l.inv.lists, path) {
			continue
		}
		if info, err := os.Stat(path); err != nil || !info.IsDir() {
			path = filepath.Dir(path)
		}
		folders = append(folders, path)
	}
	if playbook != "" {
		folders = append(folders, playbook)
	}
	var last []string
	for at, folder := range folders {
		if !slices.ContainsFunc(folders[at+1:], func(later string) bool { return sameFile(folder, later) }) {
			last = append(last, folder)
		}
	}
	return last
}

// varsDir is a group_vars or host_vars, and what lies in it.
type varsDir struct {
	path  string
	names []string
	has   map[string]bool
}

// varsDir opens a folder of variables. One that does not exist is empty.
func (l *loader) varsDir(folder, name string) varsDir {
	dir := varsDir{path: filepath.Join(folder, name), has: map[string]bool{}}
	entries, err := os.ReadDir(dir.path)
	if err != nil {
		if info, statErr := os.Lstat(dir.path); statErr == nil && info.Mode().IsRegular() {
			l.problems.Add(config.Pos{File: dir.path}, "", "is not a folder: write the variables into files below it")
		} else if statErr == nil || !errors.Is(statErr, fs.ErrNotExist) {
			l.unreadable(dir.path, err)
		}
	}
	for _, entry := range entries {
		dir.names = append(dir.names, entry.Name())
		dir.has[entry.Name()] = true
	}
	return dir
}

func (l *loader) unreadable(path string, err error) {
	l.problems.Add(config.Pos{File: path}, "", "%v", config.Reason(err))
}

func (l *loader) groupVars(folders []string) {
	for _, folder := range folders {
		dir := l.varsDir(folder, "group_vars")
		for _, g := range l.inv.groups {
			var layers []layer
			for _, n := range l.varsFiles(dir, g.name, func() []*Host { return l.inv.heirs(g) }) {
				layers = append(layers, layer{"group_vars of " + g.name, n})
				if key, _ := config.Get(n, "ansible_group_priority"); key != nil {
					l.problem(key, "", "ansible_group_priority has an effect only below vars in the inventory file")
				}
			}
			g.files = append(g.files, layers)
		}
		l.findStrays(dir, "group", func(name string) bool { return l.inv.byName[name] != nil })
	}
}

func (l *loader) hostVars(folders []string) map[string][]layer {
	layers := map[string][]layer{}
	for _, folder := range folders {
		dir := l.varsDir(folder, "host_vars")
		for _, h := range slices.Concat(l.inv.Hosts, l.inv.implicit) {
			for _, n := range l.varsFiles(dir, h.Name, func() []*Host { return []*Host{h} }) {
				layers[h.Name] = append(layers[h.Name], layer{"host_vars of " + h.Name, n})
			}
		}
		l.findStrays(dir, "host", func(name string) bool { return l.inv.Host(name) != nil })
	}
	return layers
}

// varsFiles reads the variables of a host or group: the first of name,
// name.yml, name.yaml and name.json that exists, as Ansible does. A folder
// stands for all files in it. hosts returns those that get the variables.
func (l *loader) varsFiles(dir varsDir, name string, hosts func() []*Host) []*yaml.Node {
	var nodes []*yaml.Node
	var first string
	for _, end := range []string{"", ".yml", ".yaml", ".json"} {
		path := filepath.Join(dir.path, name+end)
		switch {
		case !dir.has[name+end]:
			continue
		case first != "":
			l.problems.Warn(config.Pos{File: path}, "", "is ignored, since %s is read: merge the two files", first)
			continue
		}
		first = path
		paths := []string{path}
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			paths = l.varsFolder(path, 0)
		}
		for _, path := range paths {
			n := l.inv.Files.LoadVars(path, l.problems)
			l.inv.files = append(l.inv.files, varsFile{path: path, hosts: hosts, read: n != nil})
			if n != nil {
				nodes = append(nodes, n)
			}
		}
	}
	return nodes
}

// varsFolder lists the files in a folder of variables, sorted, and those in the
// folders below it.
func (l *loader) varsFolder(folder string, depth int) []string {
	entries, _ := l.entries(folder, depth)
	var paths []string
	for _, entry := range entries {
		name, path := entry.Name(), filepath.Join(folder, entry.Name())
		if strings.HasPrefix(name, ".") || strings.HasSuffix(name, "~") {
			continue
		}
		info, err := os.Stat(path)
		end := filepath.Ext(name)
		switch {
		case err != nil:
			l.unreadable(path, err)
		case info.IsDir() && end == "":
			paths = append(paths, l.varsFolder(path, depth+1)...)
		case !info.IsDir() && slices.Contains([]string{"", ".yml", ".yaml", ".json"}, end):
			paths = append(paths, path)
		}
	}
	return paths
}

// entries lists a folder of inventories or of variables.
func (l *loader) entries(folder string, depth int) ([]os.DirEntry, bool) {
	if depth > deepest {
		l.problems.Add(config.Pos{File: folder}, "", "is more than %d folders deep: does a link lead back?", deepest)
		return nil, false
	}
	entries, err := os.ReadDir(folder)
	if err != nil {
		l.unreadable(folder, err)
		return nil, false
	}
	return entries, true
}

// heirs returns the hosts that get the variables of a group.
func (i *Inventory) heirs(g *group) []*Host {
	if g.name == "all" {
		return append(i.of(g), i.implicit...)
	}
	return i.of(g)
}

// finishAll finishes the hosts, with their host_vars, and notes which variables have templates.
func (l *loader) finishAll(files map[string][]layer) {
	seen := map[*yaml.Node]bool{}
	l.inv.templates.note(slices.Concat(l.inv.allLayers()...), seen)
	for _, h := range slices.Concat(l.inv.Hosts, l.inv.implicit) {
		l.inv.templates.note(files[h.Name], seen)
		h.inv = l.inv
		l.finish(h, files[h.Name])
	}
}

// finish sets a host's groups, and merges its variables from all layers.
func (l *loader) finish(h *Host, files []layer) {
	groups := h.ancestors()
	for _, g := range slices.SortedFunc(slices.Values(groups), func(a, b *group) int { return a.place - b.place }) {
		if g.name != "all" && g.name != "ungrouped" {
			h.Groups = append(h.Groups, g.name)
		}
	}
	if h.machine.Defaults != nil {
		h.layers = append(h.layers, layer{"instance " + h.Instance.ID, h.machine.Defaults})
	}
	for _, g := range groups {
		h.layers = append(h.layers, g.own...)
	}
	all := slices.IndexFunc(groups, func(g *group) bool { return g.name == "all" })
	h.layers = append(h.layers, byFolder(groups[all:all+1])...)
	h.layers = append(h.layers, byFolder(slices.Delete(groups, all, all+1))...)
	h.layers = append(h.layers, h.own...)
	h.layers = append(h.layers, files...)
	h.layers = append(h.layers, l.inv.extra...)
	h.Vars = mapping()
	for _, layer := range h.layers {
		if layer.node != h.machine.Facts {
			h.Vars = l.merged.Merge(h.Vars, layer.node)
		}
	}
}

// byFolder returns the group_vars of groups: first those beside the first
// source, then those beside the next.
func byFolder(groups []*group) []layer {
	var layers []layer
	for i := 0; ; i++ {
		more := false
		for _, g := range groups {
			if i < len(g.files) {
				layers, more = append(layers, g.files[i]...), true
			}
		}
		if !more {
			return layers
		}
	}
}
