package taskload

import (
	"path/filepath"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

var (
	// pluginTable matches the method with which a Python file lists its filters or tests.
	pluginTable = regexp.MustCompile(`(?s)def (?:filters|tests)\(.*?(?:\n\s*(?:def|class) |\z)`)
	pluginName  = regexp.MustCompile(`["'](\w+)["']\s*[:\]]|[(,]\s*(\w+)\s*=`)
)

// checkPlugins looks at the Python plugins of a role or a playbook. Ansible prefers them to its own, so one with the
// name of a built-in would be replaced in silence.
func (p *Play) checkPlugins(dir string) {
	if p.pluginDirs[dir] {
		return
	}
	p.pluginDirs[dir] = true
	kinds := map[string]string{
		"library": "module", "action_plugins": "module", "lookup_plugins": "lookup", "filter_plugins": "filter",
		"test_plugins": "test",
	}
	if collectionRoleDir.MatchString(dir) { // only modules are found by their short names
		kinds = map[string]string{"../../plugins/modules": "module", "../../plugins/action": "module"}
	}
	for below, kind := range kinds {
		for _, path := range (variables.Disk{}).Glob(filepath.Join(dir, below, "*")) {
			for _, name := range listPlugins(path, kind) {
				p.notePlugin(displayPath(path), kind, name)
			}
		}
	}
}

// listPlugins returns the names that a file of a plugin directory defines.
func listPlugins(path, kind string) (names []string) {
	name, extension, _ := strings.Cut(filepath.Base(path), ".")
	switch {
	case extension != "py" && (kind != "module" || extension != "" && extension != "sh"):
		return nil
	case kind == "module" || kind == "lookup":
		return []string{name}
	}
	source, _ := inputfile.ReadText(path) // Ansible could not load it either
	for _, text := range []string{pluginTable.FindString(string(source)), string(source)} {
		for _, match := range pluginName.FindAllStringSubmatch(text, -1) {
			names = append(names, match[1]+match[2])
		}
		if names != nil { // else the method returns a table that is defined elsewhere
			break
		}
	}
	return names
}

func (p *Play) notePlugin(path, kind, name string) {
	var builtin bool
	switch kind {
	case "module":
		_, builtin = p.Catalog.Find(name)
		p.pythonModules[name] = path
	case "lookup":
		_, err := variables.Plugin(name)
		builtin = err == nil
	default:
		builtin = jinja.HasBuiltin(kind, name)
	}
	if builtin {
		p.Problems.Warn(config.Pos{File: path}, "", "pgrun runs no Python, so tasks get its own %s %q in place of this "+
			"one: make sure that both do the same", kind, name)
	}
}
