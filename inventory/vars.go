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
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// varsRoots returns the directories that may contain group_vars and host_vars, lowest precedence first: the directory
// of each inventory source, then that of the playbook.
func (l *loader) varsRoots(paths []string, playbook string) []string {
	var dirs []string
	for _, path := range paths {
		if slices.Contains(l.inv.lists, path) {
			continue
		}
		if info, err := os.Stat(path); err != nil || !info.IsDir() {
			path = filepath.Dir(path)
		}
		dirs = append(dirs, path)
	}
	if playbook != "" {
		dirs = append(dirs, playbook)
	}
	// Keep only the last occurrence of each directory, to get the same precedence as Ansible.
	var last []string
	for at, dirPath := range dirs {
		if !slices.ContainsFunc(dirs[at+1:], func(later string) bool { return sameFile(dirPath, later) }) {
			last = append(last, dirPath)
		}
	}
	return last
}

// varsDir is a group_vars or host_vars directory and its entries.
type varsDir struct {
	path  string
	names []string
	has   map[string]bool
}

// varsDir lists a variables directory. A missing directory is treated as empty.
func (l *loader) varsDir(dirPath, name string) varsDir {
	dir := varsDir{path: filepath.Join(dirPath, name), has: map[string]bool{}}
	entries, err := os.ReadDir(dir.path)
	if err != nil {
		if info, statErr := os.Lstat(dir.path); statErr == nil && info.Mode().IsRegular() {
			l.problems.Add(config.Pos{File: dir.path}, "", "is not a directory: make it a directory, "+
				"and put the variables in files inside it")
		} else if statErr == nil || !errors.Is(statErr, fs.ErrNotExist) {
			l.reportUnreadable(dir.path, err)
		}
	}
	for _, entry := range entries {
		dir.names = append(dir.names, entry.Name())
		dir.has[entry.Name()] = true
	}
	return dir
}

func (l *loader) reportUnreadable(path string, err error) {
	l.problems.Add(config.Pos{File: path}, "", "%v", inputfile.Reason(err))
}

func (l *loader) groupVars(dirs []string) {
	for _, dirPath := range dirs {
		dir := l.varsDir(dirPath, "group_vars")
		for _, g := range l.inv.groups {
			var layers []layer
			for _, n := range l.varsFiles(dir, g.name, func() []*Host { return l.inv.inheritingHosts(g) }) {
				layers = append(layers, layer{"group_vars of " + g.name, n})
				if key, _ := yamlnode.Get(n, "ansible_group_priority"); key != nil {
					l.addProblem(key, "", "ansible_group_priority has an effect only below \"vars\" in the inventory file")
				}
			}
			g.files = append(g.files, layers)
		}
		l.findStrays(dir, "group", func(name string) bool { return l.inv.byName[name] != nil })
	}
}

func (l *loader) hostVars(dirs []string) map[string][]layer {
	layers := map[string][]layer{}
	for _, dirPath := range dirs {
		dir := l.varsDir(dirPath, "host_vars")
		for _, h := range slices.Concat(l.inv.Hosts, l.inv.implicit) {
			for _, n := range l.varsFiles(dir, h.Name, func() []*Host { return []*Host{h} }) {
				layers[h.Name] = append(layers[h.Name], layer{"host_vars of " + h.Name, n})
			}
		}
		l.findStrays(dir, "host", func(name string) bool { return l.inv.Host(name) != nil })
	}
	return layers
}

// varsFiles reads the variables of a host or group. Like Ansible, it tries NAME, NAME.yml, NAME.yaml and NAME.json, and
// uses the first that exists. If that is a directory, all its files are read. The hosts function returns the hosts that
// get the variables.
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
			paths = l.listVarsFiles(path, 0)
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

// listVarsFiles lists the files in a variables directory recursively, in sorted order.
func (l *loader) listVarsFiles(dirPath string, depth int) []string {
	entries, _ := l.readDir(dirPath, depth)
	var paths []string
	for _, entry := range entries {
		name, path := entry.Name(), filepath.Join(dirPath, entry.Name())
		if strings.HasPrefix(name, ".") || strings.HasSuffix(name, "~") {
			continue
		}
		info, err := os.Stat(path)
		end := filepath.Ext(name)
		switch {
		case err != nil:
			l.reportUnreadable(path, err)
		case info.IsDir() && end == "":
			paths = append(paths, l.listVarsFiles(path, depth+1)...)
		case !info.IsDir() && slices.Contains([]string{"", ".yml", ".yaml", ".json"}, end):
			paths = append(paths, path)
		}
	}
	return paths
}

// readDir lists an inventory or variables directory.
func (l *loader) readDir(dirPath string, depth int) ([]os.DirEntry, bool) {
	if depth > maxDirDepth {
		l.problems.Add(config.Pos{File: dirPath}, "", "is more than %d directories deep: is there a symlink loop?",
			maxDirDepth)
		return nil, false
	}
	entries, err := os.ReadDir(dirPath)
	if err != nil {
		l.reportUnreadable(dirPath, err)
		return nil, false
	}
	return entries, true
}

// inheritingHosts returns the hosts that get the variables of a group.
func (i *Inventory) inheritingHosts(g *group) []*Host {
	if g.name == "all" {
		return append(i.hostsOf(g), i.implicit...)
	}
	return i.hostsOf(g)
}

// finishAll computes the groups and merged variables of every host, and records which variables contain templates.
func (l *loader) finishAll(files map[string][]layer) {
	seen := map[*yaml.Node]bool{}
	l.inv.templates.recordTemplates(slices.Concat(l.inv.allLayers()...), seen)
	for _, h := range slices.Concat(l.inv.Hosts, l.inv.implicit) {
		l.inv.templates.recordTemplates(files[h.Name], seen)
		h.inv = l.inv
		l.finishHost(h, files[h.Name])
	}
}

// finishHost sets a host's groups, and merges its variables from all layers.
func (l *loader) finishHost(h *Host, files []layer) {
	groups := h.groupsByPrecedence()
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
	h.layers = append(h.layers, groupVarsLayers(groups[all:all+1])...)
	h.layers = append(h.layers, groupVarsLayers(slices.Delete(groups, all, all+1))...)
	h.layers = append(h.layers, h.own...)
	h.layers = append(h.layers, files...)
	h.layers = append(h.layers, l.inv.extra...)
	h.Vars = newMapping()
	for _, layer := range h.layers {
		if layer.node != h.machine.Facts {
			h.Vars = l.merged.Merge(h.Vars, layer.node)
		}
	}
}

// groupVarsLayers returns the group_vars of the given groups, ordered by inventory source: all files beside the first
// source, then all files beside the second, and so on.
func groupVarsLayers(groups []*group) []layer {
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
