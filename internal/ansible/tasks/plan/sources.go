package plan

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/base/shellwords"
	"github.com/pgrun/pgrun/internal/base/wildcard"
)

// maxGuesses limits how many strings are tried as names for first_found, because each is tried in combination with
// every other one.
const maxGuesses = 50

// scanSources records the file or directory that a module copies from the controller.
func (r *taskScan) scanSources(f tasks.Frame, uncertain bool) {
	spec, _ := r.Library.Catalog.Find(r.task.Module)
	if spec.Source == "" {
		return
	}
	remote, exact := r.resolveArgument(f, "remote_src")
	if yes, _ := value.Boolean(value.Text(remote)); yes {
		return
	}
	name, known := r.resolveArgument(f, spec.Source)
	if words, _ := shellwords.Split(name); spec.FreeForm == spec.Source && len(words) > 0 {
		name, known = words[0], known || !strings.Contains(words[0], "*")
	}
	for _, path := range r.resolvePaths(f, name, known, uncertain || !exact) {
		if spec.Folder == variables.FolderTemplates {
			r.scanTemplateFile(path, known)
		} else {
			r.allowPath(path, copying{known, r.isFalse(f, "local_follow"), r.isFalse(f, "decrypt")})
		}
	}
}

func (r *taskScan) isFalse(f tasks.Frame, parameter string) bool {
	text, _ := r.resolveArgument(f, parameter)
	yes, boolean := value.Boolean(value.Text(text))
	return boolean && !yes
}

// resolvePaths returns the file for an exact name, or all files that a pattern may match.
func (r *taskScan) resolvePaths(f tasks.Frame, name string, exact, uncertain bool) []string {
	files := r.fileFinder(f)
	switch {
	case name == "":
		return nil
	case !exact && name == "*" && len(r.found) > 0:
		return r.addAsked(files, files.Folder, name, r.found)
	case !exact:
		return r.matchFiles(files, files.Folder, name)
	}
	path, err := files.Find(files.Folder, name)
	if err != nil {
		if !uncertain {
			r.missing = append(r.missing, config.Problem{Pos: r.Library.Pos(r.task), Message: err.Error()})
		} else if r.task.Includes() && !r.local {
			r.reportUnsupported(r.Library.Pos(r.task), err.Error(), false)
		}
		return nil
	}
	return []string{path}
}

// matchFiles returns the files on the controller that a pattern may match.
func (r *taskScan) matchFiles(files variables.Files, dir, pattern string) []string {
	var paths []string
	for _, base := range slices.Compact(slices.Clone(files.Search)) {
		top := filepath.Join(base, dir)
		_ = filepath.WalkDir(top, func(path string, entry fs.DirEntry, _ error) error { // most bases lack this directory
			if below, is := strings.CutPrefix(path, top+"/"); is && !strings.HasPrefix(entry.Name(), ".") &&
				wildcard.Match(pattern, below) {
				paths = append(paths, path)
			}
			return nil
		})
	}
	// A pattern made only of wildcards is confined to the module's subdirectories, such as templates/. Without that limit,
	// a host could request private keys stored next to the playbook.
	if strings.Trim(pattern, "*/.") != "" {
		for _, place := range files.Places(dir, pattern) {
			paths = append(paths, variables.Disk{}.Glob(place)...)
		}
	}
	slices.Sort(paths)
	paths = slices.DeleteFunc(slices.Compact(paths), func(path string) bool { return r.fetched[path] || !r.Exists(path) })
	return r.addAsked(files, dir, pattern, paths)
}

// guessFiles records the files that a first_found or fileglob lookup might return when its arguments are known only at
// run time.
func (r *taskScan) guessFiles(f tasks.Frame, plugin string) {
	r.allowQueries()
	var patterns []string
	for _, text := range r.texts.sorted()[:min(len(r.texts), maxGuesses)] {
		if text != "{{ item }}" {
			patterns = append(patterns, r.toGlob(f, text))
		}
	}
	files, dirs := r.fileFinder(f), []string{""}
	for _, pattern := range patterns {
		if path, _ := files.Find(files.Folder, pattern); plugin == variables.LookupFirstFound && osfile.IsDir(path) {
			dirs = append(dirs, path)
		}
	}
	for _, dir := range dirs {
		for _, pattern := range patterns {
			if dir == "" || pattern != "*" {
				r.found = append(r.found, r.matchFiles(files, files.Folder, filepath.Join(dir, pattern))...)
			}
		}
	}
	slices.Sort(r.found)
	r.found = slices.DeleteFunc(slices.Compact(r.found), osfile.IsDir)
}

// scanTemplateFile adds a template file, and everything that it references, to the data sent to the host.
func (r *taskScan) scanTemplateFile(path string, exact bool) {
	if r.seen[path] || osfile.IsDir(path) {
		return
	}
	r.seen[path] = true
	text, err := r.Read(path)
	var t *jinja.Template
	if err == nil {
		t, err = r.Library.Parse(string(text), r.readDelimiters())
	}
	if err != nil {
		pos := config.Pos{File: r.fileFinder(r.frame).Shown(path)}
		if at, ok := errors.AsType[*jinja.Error](err); ok {
			pos.Line, pos.Column = at.Line, at.Column
		}
		r.reportFileError(pos, exact, err)
		return
	}
	if unknown := t.Unknown(); unknown != nil {
		pos := config.Pos{File: r.fileFinder(r.frame).Shown(path), Line: unknown.Line, Column: unknown.Column}
		r.reportUnsupported(pos, unknown.Error(), false)
	}
	r.warnOfLackingFacts(t.Uses(), config.Pos{File: r.fileFinder(r.frame).Shown(path)})
	outer := r.templatePath
	r.templatePath = path
	r.scanParsed(t, string(text))
	r.templatePath = outer
}

// readDelimiters returns the syntax that the task chooses for its template.
func (r *taskScan) readDelimiters() jinja.Options {
	o := jinja.Options{Form: jinja.InFile}
	for name, delimiter := range map[string]*string{
		"variable_start": &o.VariableStart, "variable_end": &o.VariableEnd, "block_start": &o.BlockStart,
		"block_end": &o.BlockEnd, "comment_start": &o.CommentStart, "comment_end": &o.CommentEnd,
	} {
		if text, exact := r.resolveArgument(r.frame, name+"_string"); exact {
			*delimiter = text
		}
	}
	return o
}

// reportFileError reports an error in a file. If exact is false, the task might never use this file, so the error is
// only a warning. The task then fails at run time if it does use the file.
func (w *walker) reportFileError(pos config.Pos, exact bool, err error) {
	if exact {
		w.scan.recordBadSource(pos, err, surely)
	} else {
		w.Library.Problems.Warn(pos, "", "a task will fail if its templated file name resolves to this file: %v", err)
	}
}

// scanLookups records the data that the task's lookups read.
func (r *taskScan) scanLookups(f tasks.Frame, wanted bool) {
	for at := 0; wanted && at < len(r.calls); at++ { // a looked-up template may add more calls
		c, s := r.calls[at], r.newStaticScope(f)
		if c.templatePath != "" {
			s.Files = s.Files.Beside(c.templatePath)
		}
		plugin := strings.TrimPrefix(c.Plugin, "ansible.builtin.")
		if plugin == jinja.PluginPath {
			r.permits[permit{task: r.task.ID, what: plugin}] = true
		}
		if plugin == variables.LookupFirstFound {
			r.scanFirstFound(f, s, c)
			continue
		}
		for _, term := range c.Terms {
			r.scanTerm(s, plugin, term)
		}
	}
}

func (r *taskScan) scanFirstFound(f tasks.Frame, s *staticScope, c lookupCall) {
	terms := lists.Map(c.Terms, func(term *jinja.Template) *yaml.Node { return s.ifKnown(s.Value(term)) })
	if len(terms) > 0 && !slices.Contains(terms, nil) {
		found, _ := s.Lookup(c.Plugin, terms, nil) // if nothing is found, the host reports it
		for _, path := range found {
			r.found = append(r.found, path.Value)
		}
	}
	if len(r.found) == 0 {
		r.guessFiles(f, variables.LookupFirstFound)
		r.found = append(r.found, r.matchFiles(s.Files, s.Files.Folder, "*")...)
	}
}

func (r *taskScan) scanTerm(s *staticScope, plugin string, term *jinja.Template) {
	n := s.ifKnown(s.Value(term))
	if n == nil {
		r.scanComputedTerm(s, plugin, term.Pattern())
		return
	}
	for _, name := range tasks.Listed(n) {
		switch plugin {
		case variables.LookupVars:
			r.scanVariable(value.Path{name.Value})
		case variables.LookupVarNames:
			r.scanListedVars(s, name.Value)
		case variables.LookupPipe:
			r.permits[permit{r.task.ID, plugin, name.Value}] = true
		case variables.LookupTemplate, jinja.PluginInclude:
			if path, err := s.Files.Find(variables.FolderTemplates, name.Value); err == nil {
				r.scanTemplateFile(path, true)
			}
		case variables.LookupEnv, variables.LookupFile, variables.LookupFileglob:
			_, _ = s.Lookup(plugin, []*yaml.Node{name}, nil) // the store records reads; the host reports errors
		}
	}
}

func (r *taskScan) scanComputedTerm(s *staticScope, plugin, pattern string) {
	switch plugin {
	case variables.LookupEnv:
		if !r.NoSecrets {
			r.reportFileError(r.Library.Pos(r.task), true, errors.New("the variable name in an env lookup must be known "+
				"before the run"))
		}
	case variables.LookupVars:
		r.scanMatchingVars(s, pattern)
	case variables.LookupTemplate, jinja.PluginInclude:
		for _, path := range r.matchFiles(s.Files, variables.FolderTemplates, pattern) {
			r.scanTemplateFile(path, false)
		}
	case variables.LookupFile:
		for _, path := range r.matchFiles(s.Files, variables.FolderFiles, pattern) {
			_, _ = r.Read(path) // the host reports a missing file if it needs it
		}
	case variables.LookupFileglob:
		r.found = append(r.found, r.matchFiles(s.Files, variables.FolderFiles, pattern)...)
	}
}

// scanMatchingVars records the variables whose names match a pattern. A bare wildcard is ignored, because matching
// every variable would expose all secrets to the host.
func (r *taskScan) scanMatchingVars(s *staticScope, pattern string) {
	for _, layer := range r.listPossibleLayers(s) {
		for key := range value.Pairs(layer) {
			if (strings.Trim(pattern, "*") != "" || r.isAssigned(key.Value)) && wildcard.Match(pattern, key.Value) {
				r.scanVariable(value.Path{key.Value})
			}
		}
	}
}

func (r *taskScan) listPossibleLayers(s *staticScope) []*yaml.Node {
	return slices.Concat(s.Layers, lists.Map(r.host.included, r.Library.Layer))
}

// scanListedVars records the variables that varnames finds, if the task also reads variables by their names.
func (r *taskScan) scanListedVars(s *staticScope, pattern string) {
	if !slices.ContainsFunc(r.calls, func(c lookupCall) bool { return c.Plugin == variables.LookupVars }) {
		return
	}
	names, _ := variables.FindNames(r.listPossibleLayers(s), pattern) // the host reports a bad pattern
	for _, name := range names {
		r.scanVariable(value.Path{name})
	}
}

// isAssigned reports whether set_fact is known to give this value to a variable that the task uses.
func (r *taskScan) isAssigned(text string) bool { return slices.Contains(r.listAssigned(), text) }

func (r *taskScan) listAssigned() (texts []string) {
	for name := range r.uses {
		texts = append(texts, r.host.assigned[name]...)
	}
	return texts
}
