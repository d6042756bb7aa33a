package taskload

import (
	"crypto/sha1"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/pyregexp"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/vault"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/osfile"
)

// fileVersion identifies the content of a file at the time it was loaded.
type fileVersion struct {
	path string
	sum  [sha1.Size]byte
}

func readVersion(path string) fileVersion {
	content, _ := vault.ReadFile(path, inputfile.MaxSize) // loading reports the error
	return fileVersion{path, sha1.Sum(content)}
}

// loadedBody holds the tasks of an include, and the files that they come from.
type loadedBody struct {
	body  *tasks.Task
	files []fileVersion
}

type loadedVars struct {
	layer tasks.Layer
	file  fileVersion
}

// Refresh is called after a task has run on the controller. From then on, files that have changed are loaded again.
func (p *Play) Refresh() {
	p.stale, p.Vars = true, slices.Clone(p.Vars)
	for at, path := range p.varsFiles {
		if layer := p.VarFile(path, ""); p.Readable(path, "") {
			p.Vars[1+at] = layer
		}
	}
}

func (p *Play) haveChanged(files []fileVersion) bool {
	return p.stale && slices.ContainsFunc(files, func(f fileVersion) bool { return readVersion(f.path) != f })
}

// loadYAML returns nil if the file cannot be read.
func (p *Play) loadYAML(path string) *yaml.Node {
	if p.openBody != nil {
		p.openBody.files = append(p.openBody.files, readVersion(path))
	}
	n := p.Files.LoadAsAnsible(displayPath(path), "", p.Problems)
	if n == nil {
		p.faults = append(p.faults, config.Problem{Message: displayPath(path) + " cannot be read"})
	}
	return n
}

// Readable reports whether VarFile has loaded a file successfully.
func (p *Play) Readable(path, name string) bool {
	_, known := p.varFiles[tasks.VarsKey(path, name)]
	return known
}

// VarFile loads a variable file. If name is not empty, the file's variables are nested under that name.
func (p *Play) VarFile(path, name string) tasks.Layer {
	key := tasks.VarsKey(path, name)
	if loaded, known := p.varFiles[key]; known && !p.haveChanged([]fileVersion{loaded.file}) {
		return loaded.layer
	}
	delete(p.varFiles, key)
	vars := p.loadYAML(path)
	if vars == nil {
		return 0
	}
	if !value.IsMap(vars) {
		p.addProblem(vars, "a file of variables must be a mapping (name: value)")
		return 0
	}
	p.varFiles[key] = loadedVars{p.addLayer(nestVars(name, p.toTyped(vars))), readVersion(path)}
	return p.varFiles[key].layer
}

func nestVars(name string, vars *yaml.Node) *yaml.Node {
	if name == "" {
		return vars
	}
	return value.Set(value.Map(), name, vars)
}

// VarDir loads the variable files of a directory as one layer, and also returns their paths.
func (p *Play) VarDir(dir string, a *tasks.VarsArgs) (tasks.Layer, []string, error) {
	paths, err := listVarFiles(dir, a, 1)
	if err != nil {
		return 0, nil, err
	}
	key, vars := a.DirKey(dir), value.Map()
	for _, path := range paths {
		layer := p.VarFile(path, "")
		if !p.Readable(path, "") {
			return 0, nil, fmt.Errorf("%s cannot be read as a file of variables", displayPath(path))
		}
		key, vars = fmt.Sprint(key, " ", layer), value.Join(vars, p.Layer(layer))
	}
	if _, known := p.varFiles[key]; !known {
		p.varFiles[key] = loadedVars{layer: p.addLayer(nestVars(a.Name, vars))}
	}
	return p.varFiles[key].layer, paths, nil
}

// listVarFiles returns the files of a directory before those of its subdirectories.
func listVarFiles(dir string, a *tasks.VarsArgs, depth int) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var own, deeper []string
	for _, entry := range entries {
		var paths []string
		switch path := filepath.Join(dir, entry.Name()); {
		case !osfile.IsDir(path):
			paths, err = selectVarFile(path, a)
			own = append(own, paths...)
		case entry.IsDir() && depth != a.Depth:
			paths, err = listVarFiles(path, a, depth+1)
			deeper = append(deeper, paths...)
		}
		if err != nil {
			return nil, err
		}
	}
	return append(own, deeper...), nil
}

// selectVarFile returns the path if include_vars reads that file.
func selectVarFile(path string, a *tasks.VarsArgs) ([]string, error) {
	for at, pattern := range append([]string{a.Matching}, a.Ignored...) {
		ignores := at > 0
		if ignores {
			pattern += "$"
		}
		re, err := pyregexp.Compile(pattern, pyregexp.Flags{})
		if err != nil {
			return nil, err
		}
		matches, err := re.Matches(filepath.Base(path))
		if err != nil {
			return nil, err
		}
		if matches == ignores {
			return nil, nil
		}
	}
	extensions := a.Extensions
	if extensions == nil {
		extensions = []string{"json", "yaml", "yml"}
	}
	switch {
	case slices.Contains(extensions, strings.TrimPrefix(filepath.Ext(path), ".")):
		return []string{path}, nil
	case a.IgnoreUnknown:
		return nil, nil
	}
	return nil, fmt.Errorf("%s has none of the extensions %s: set ignore_unknown_extensions", displayPath(path),
		strings.Join(extensions, ", "))
}
