package plan

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"
)

// mostTexts bounds the names that first_found is tried with, in pairs.
const mostTexts = 50

// sources notes the file or folder that a module takes from the controller.
func (r *reading) sources(f tasks.Frame, unsure bool) {
	spec, _ := r.Library.Catalog.Find(r.task.Module)
	if spec.Source == "" {
		return
	}
	remote, exact := r.argument(f, "remote_src")
	if yes, _ := value.Boolean(value.Text(remote)); yes {
		return
	}
	name, known := r.argument(f, spec.Source)
	if words, _ := config.Words(name); spec.FreeForm == spec.Source && len(words) > 0 {
		name, known = words[0], known || !strings.Contains(words[0], "*")
	}
	for _, path := range r.paths(f, name, known, unsure || !exact) {
		if spec.Folder == variables.FolderTemplates {
			r.templateFile(path, known)
		} else {
			r.offer(path, known)
		}
	}
}

// paths returns the file of a name, or all that a pattern may mean.
func (r *reading) paths(f tasks.Frame, name string, exact, unsure bool) []string {
	files := r.finder(f)
	switch {
	case name == "":
		return nil
	case !exact && name == "*" && len(r.found) > 0:
		return r.found
	case !exact:
		return r.candidates(files, files.Folder, name)
	}
	path, err := files.Find(files.Folder, name)
	if err != nil {
		if !unsure {
			r.missing = append(r.missing, config.Problem{Pos: r.Library.Pos(r.task), Message: err.Error()})
		}
		return nil
	}
	return []string{path}
}

// candidates returns what a pattern may mean. One without literal text means only the module's own folders, so
// that no host can ask for the keys beside a playbook.
func (w *walker) candidates(files variables.Files, folder, pattern string) []string {
	var paths []string
	for _, base := range slices.Compact(slices.Clone(files.Search)) {
		top := filepath.Join(base, folder)
		_ = filepath.WalkDir(top, func(path string, entry fs.DirEntry, _ error) error { // most bases have no such folder
			if below, is := strings.CutPrefix(path, top+"/"); is && !strings.HasPrefix(entry.Name(), ".") &&
				config.Glob(pattern, below) {
				paths = append(paths, path)
			}
			return nil
		})
	}
	if strings.Trim(pattern, "*/.") != "" {
		for _, place := range files.Places(folder, pattern) {
			paths = append(paths, variables.Disk{}.Glob(place)...)
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(path string) bool { return !w.Exists(path) })
}

// guess notes the files that first_found or fileglob may yield, where the host computes their names.
func (r *reading) guess(f tasks.Frame, plugin string) {
	var patterns []string
	for _, text := range r.texts.sorted()[:min(len(r.texts), mostTexts)] {
		if text != "{{ item }}" {
			patterns = append(patterns, r.pattern(f, text))
		}
	}
	files, folders := r.finder(f), []string{""}
	for _, pattern := range patterns {
		if path, _ := files.Find(files.Folder, pattern); plugin == variables.LookupFirstFound && isFolder(path) {
			folders = append(folders, path)
		}
	}
	for _, folder := range folders {
		for _, pattern := range patterns {
			if folder == "" || pattern != "*" {
				r.found = append(r.found, r.candidates(files, files.Folder, filepath.Join(folder, pattern))...)
			}
		}
	}
	slices.Sort(r.found)
	r.found = slices.DeleteFunc(slices.Compact(r.found), isFolder)
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// templateFile sends a template, and all that it names.
func (r *reading) templateFile(path string, exact bool) {
	if r.seen[path] || isFolder(path) {
		return
	}
	r.seen[path] = true
	text, err := r.Read(path)
	var t *jinja.Template
	if err == nil {
		t, err = r.Library.Parse(string(text), jinja.InFile)
	}
	if err != nil {
		pos := config.Pos{File: r.finder(r.frame).Shown(path)}
		if at, ok := errors.AsType[*jinja.Error](err); ok {
			pos.Line, pos.Column = at.Line, at.Column
		}
		r.report(pos, exact, err)
		return
	}
	outer := r.beside
	r.beside = path
	r.parsed(t, string(text))
	r.beside = outer
}

// report tells what is wrong with a file. One that a computed name only may mean fails where it is used.
func (w *walker) report(pos config.Pos, exact bool, err error) {
	if exact {
		w.Library.Problems.Add(pos, "", "%v", err)
	} else {
		w.Library.Problems.Warn(pos, "", "a task fails if its host computes the name of this file: %v", err)
	}
}

// lookups notes what the lookups of the task's templates read.
func (r *reading) lookups(f tasks.Frame, wanted bool) {
	for at := 0; wanted && at < len(r.calls); at++ { // a template that is looked up brings more
		c, s := r.calls[at], r.static(f)
		if c.beside != "" {
			s.Files = s.Files.Beside(c.beside)
		}
		plugin := strings.TrimPrefix(c.Plugin, "ansible.builtin.")
		if plugin == variables.LookupFirstFound {
			r.firstFound(f, s, c)
			continue
		}
		for _, term := range c.Terms {
			r.term(s, plugin, term)
		}
	}
}

func (r *reading) firstFound(f tasks.Frame, s *static, c call) {
	var terms []*yaml.Node
	for _, term := range c.Terms {
		terms = append(terms, s.known(s.Value(term)))
	}
	if len(terms) > 0 && !slices.Contains(terms, nil) {
		found, _ := s.Lookup(c.Plugin, terms, nil) // the host will report that none is found
		for _, path := range found {
			r.found = append(r.found, path.Value)
		}
	}
	if len(r.found) == 0 {
		r.guess(f, variables.LookupFirstFound)
		r.found = append(r.found, r.candidates(s.Files, s.Files.Folder, "*")...)
	}
}

func (r *reading) term(s *static, plugin string, term *jinja.Template) {
	n := s.known(s.Value(term))
	if n == nil {
		r.computedTerm(s, plugin, term.Pattern())
		return
	}
	for _, name := range tasks.Listed(n) {
		switch plugin {
		case variables.LookupVars:
			r.variable(value.Path{name.Value})
		case variables.LookupTemplate, jinja.PluginInclude:
			if path, err := s.Files.Find(variables.FolderTemplates, name.Value); err == nil {
				r.templateFile(path, true)
			}
		case variables.LookupEnv, variables.LookupFile, variables.LookupFileglob:
			_, _ = s.Lookup(plugin, []*yaml.Node{name}, nil) // the store notes what it reads; the host reports errors
		}
	}
}

func (r *reading) computedTerm(s *static, plugin, pattern string) {
	switch plugin {
	case variables.LookupEnv:
		if !r.NoSecrets {
			r.report(r.Library.Pos(r.task), true, errors.New("the name for the lookup env must be known before the run"))
		}
	case variables.LookupVars:
		r.matching(s, pattern)
	case variables.LookupTemplate, jinja.PluginInclude:
		for _, path := range r.candidates(s.Files, variables.FolderTemplates, pattern) {
			r.templateFile(path, false)
		}
	case variables.LookupFile:
		for _, path := range r.candidates(s.Files, variables.FolderFiles, pattern) {
			_, _ = r.Read(path) // the host reports a file that it needs and does not have
		}
	case variables.LookupFileglob:
		r.found = append(r.found, r.candidates(s.Files, variables.FolderFiles, pattern)...)
	}
}

// matching notes the variables of a pattern. A host that could name any would get all secrets, so it gets none.
func (r *reading) matching(s *static, pattern string) {
	layers := slices.Clone(s.Layers)
	for _, id := range r.host.included {
		layers = append(layers, r.Library.Layer(id))
	}
	for _, layer := range layers {
		for key := range value.Pairs(layer) {
			if strings.Trim(pattern, "*") != "" && config.Glob(pattern, key.Value) {
				r.variable(value.Path{key.Value})
			}
		}
	}
}
