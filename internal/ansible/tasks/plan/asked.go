package plan

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/wildcard"
)

// A host that computes the name of a file may ask for any path, and a compromised one will. This file decides what it
// gets.

// maxAskedFiles limits the size of a directory that a host asks for.
const maxAskedFiles = 10_000

// allowQueries lets the host ask for files during this task, and tells it that those it has asked for exist.
func (r *taskScan) allowQueries() {
	id := r.task.ID
	if r.supplies.ReadsFiles[id] = true; r.supplies.Guessed[id] == nil {
		r.supplies.Guessed[id] = []string{}
	}
	for _, path := range r.asked[id] {
		r.Exists(path)
	}
}

// addAsked extends the guesses for a pattern with the files that the host has asked for, and may have.
func (r *taskScan) addAsked(files variables.Files, dir, pattern string, guesses []string) []string {
	r.allowQueries()
	guesses = slices.Clip(guesses)
	ending := "*" + strings.TrimLeft(filepath.Clean(pattern), "~./")
	for _, path := range r.asked[r.task.ID] {
		if !slices.Contains(guesses, path) && wildcard.Match(ending, path) && r.mayHave(files, dir, path) {
			guesses = append(guesses, path)
		}
	}
	all := slices.Concat(r.supplies.Guessed[r.task.ID], guesses)
	slices.Sort(all)
	r.supplies.Guessed[r.task.ID] = slices.Compact(all)
	return guesses
}

// mayHave reports whether the host may have a file, or all files of a directory.
func (r *taskScan) mayHave(files variables.Files, dir, path string) bool {
	evaluated := dir != variables.FolderFiles
	if evaluated && r.fetched[variables.ResolveLinks(path)] { // a host has written it
		return false
	}
	if r.host.isController || r.Planner.found[path] {
		return true
	}
	for _, name := range r.listAssigned() {
		if name != "" && slices.Contains(files.Places(dir, name), path) {
			return true
		}
	}
	// A template, a task or a variable can name secrets, so those files must be the playbook's own.
	for _, base := range files.Search {
		if below, is := strings.CutPrefix(path, filepath.Join(base, dir)+"/"); is && !r.fetched[path] {
			return !strings.Contains("/"+below, "/.")
		}
	}
	inputs, count := nameSet{}, 0
	for _, input := range slices.Concat(r.Library.Files.Opened(), r.Library.Files.Named("!file")) {
		inputs[variables.ResolveLinks(input)] = true
	}
	return filepath.WalkDir(variables.ResolveLinks(path), func(path string, _ fs.DirEntry, err error) error {
		if count++; count > maxAskedFiles || !r.isHarmless(path, inputs[path], evaluated) {
			return ErrNotNamed
		}
		return err
	}) == nil
}

// isHarmless accepts what a task of this run has written, and what is no secret on the controller.
func (r *taskScan) isHarmless(path string, isInput, evaluated bool) bool {
	info, err := os.Lstat(path)
	if err != nil {
		return false
	}
	switch {
	case !info.IsDir() && !info.Mode().IsRegular(), evaluated && r.fetched[path],
		privatePath.MatchString(strings.TrimPrefix(path, variables.ResolveLinks(r.source.Dir)+"/")):
		return false
	case r.changes > 0 && info.ModTime().After(r.began):
		return true
	case evaluated, isInput, info.Mode()&0o004 == 0, redact.SoundsSecret(info.Name()):
		return false
	}
	return info.IsDir() || !r.looksSecret(path)
}

var privatePath = regexp.MustCompile(`^/(proc|sys|dev)(/|$)|(^|/)(\.|(secrets|group_vars|host_vars)(/|$))`)

func (r *taskScan) looksSecret(path string) bool {
	content, vaulted, err := r.Library.Files.ReadPlain(path)
	if err != nil {
		return true
	}
	return vaulted || bytes.Contains(content, []byte("PRIVATE KEY")) ||
		utf8.Valid(content) && redact.Revealing(content) > 0
}

// TrustResult records the paths in the result of a task that was delegated to the controller.
func (s *Supplier) TrustResult(result *yaml.Node) {
	s.planner.mu.Lock()
	defer s.planner.mu.Unlock()
	s.planner.trustPaths(s.module, result)
}

func (p *Planner) trustPaths(module string, result *yaml.Node) {
	into := map[string]nameSet{"find": p.found, "tempfile": p.temporary}[module]
	value.Walk(result, func(n *yaml.Node) {
		if path := value.Get(n, "path"); path != nil && into != nil {
			into[path.Value] = true
		}
	})
}
