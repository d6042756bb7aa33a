package playbooks

import (
	"embed"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/internal/ansible/value"
)

//go:embed *.yml
var builtIn embed.FS

// BuiltIns returns the names of the built-in playbooks, sorted.
func BuiltIns() []string {
	entries, err := builtIn.ReadDir(".")
	if err != nil {
		return nil
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// MayChangeCluster is false for the built-in playbooks that only take, read or delete backups.
func (b *Playbook) MayChangeCluster() bool {
	return !b.BuiltIn ||
		!slices.Contains([]string{"backup.yml", "backup-expire.yml", "backup-verify.yml", "restore-copy.yml"}, b.Path)
}

// BuiltIn returns the text of a built-in playbook.
func BuiltIn(name string) ([]byte, error) { return builtIn.ReadFile(name) }

//go:embed examples/*.yml
var examples embed.FS

// Examples returns the names of the example inventories, sorted: bare-minimum and so on.
func Examples() []string {
	entries, err := examples.ReadDir("examples")
	if err != nil {
		return nil
	}
	var names []string
	for _, e := range entries {
		names = append(names, strings.TrimSuffix(e.Name(), ".yml"))
	}
	return names
}

// Example returns the text of an example inventory.
func Example(name string) ([]byte, error) { return examples.ReadFile("examples/" + name + ".yml") }

// AdHoc returns a playbook that runs one module and shows its result, like an Ansible ad hoc command. args may be
// key=value pairs, free-form text or JSON.
func AdHoc(pattern, module, args string, files *config.Files, p *config.Problems) *Playbook {
	l := newLoader(Options{}, files, p)
	arguments := value.Written(args)
	if text := strings.TrimSpace(args); strings.HasPrefix(text, "{") && !strings.HasPrefix(text, "{{") {
		if arguments = files.Parse("-a", []byte(text), p); arguments == nil {
			arguments = value.Map()
		}
	}
	tasks := l.library.Begin(value.Set(value.Map(), "gather_facts", value.Bool(false)), "exec")
	tasks.AdHoc(value.Set(value.Map(), module, arguments))
	return &Playbook{Path: "exec", Library: l.library, Plays: []Play{{Name: pattern, Hosts: pattern, Tasks: tasks}}}
}

func newLoader(o Options, files *config.Files, p *config.Problems) *loader {
	library := taskload.NewLibrary(files, p)
	library.RolesPath, library.Own, library.Given = o.RolesPath, o.Own, o.Vars
	library.CollectionsPath, library.ForcesHandlers = o.CollectionsPath, o.ForceHandlers
	return &loader{files: files, problems: p, library: library}
}
