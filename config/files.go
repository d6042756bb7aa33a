package config

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/vault"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

// Files records which file each node came from, and caches resolved secrets. The zero value is ready to use and safe
// for concurrent use.
type Files struct {
	mu      sync.Mutex
	nodes   map[*yaml.Node]*source
	secrets map[string]*resolved
	derived []func(context.Context) (string, error)
	stores  Stores
	vault   Vault
	opened  []string // files that were read
	// distrust returns why a program named in a file must not be run, or "". CheckTrust sets it.
	distrust func(file string, argv []string) string
}

// Opened returns the files that were read.
func (f *Files) Opened() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.opened)
}

// Named returns the arguments of every use of a tag, sorted. For !file, these are the file paths.
func (f *Files) Named(tag string) []string {
	var names []string
	for _, n := range f.secretSources() {
		if n.ShortTag() == tag {
			names = append(names, n.Value)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Load reads and parses a YAML file, and resolves its aliases and merge keys. On failure it returns nil and adds the
// reason to p.
func (f *Files) Load(path string, p *Problems) *yaml.Node {
	return f.LoadWith(path, "add the missing content", p)
}

// LoadWith is like Load, but shows the "holds" argument as a hint if the file is empty.
func (f *Files) LoadWith(path, holds string, p *Problems) *yaml.Node {
	text, ok := f.readInput(path, p)
	if !ok {
		return nil
	}
	return f.parseSource(&source{name: path, text: text, emptyHint: holds}, p)
}

// LoadAsAnsible is like LoadWith, but only warns of a key that is given twice, and takes its last value.
func (f *Files) LoadAsAnsible(path, holds string, p *Problems) *yaml.Node {
	text, ok := f.readInput(path, p)
	if !ok {
		return nil
	}
	return f.parseSource(&source{name: path, text: text, emptyHint: holds, lastKeyWins: true}, p)
}

// LoadVars reads a file of variables: a mapping, which may be empty. It returns
// an empty mapping for an empty file, and nil when there was a problem.
func (f *Files) LoadVars(path string, p *Problems) *yaml.Node {
	n := f.LoadWith(path, "", p)
	if n != nil && n.Kind != yaml.MappingNode {
		p.Add(f.Pos(n), "", "a file of variables must be a mapping (name: value), not %s", kindOf(n))
		return nil
	}
	return n
}

// Parse is like Load for YAML in memory. name is used as the file name.
func (f *Files) Parse(name string, text []byte, p *Problems) *yaml.Node {
	return f.parseSource(&source{name: name, text: text, emptyHint: "add the missing content"}, p)
}

// Pos returns a node's position. A mapping created by Merge has the position of its first key.
func (f *Files) Pos(n *yaml.Node) Pos {
	if n == nil {
		return Pos{}
	}
	if f != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		for at := n; at != nil; at = firstChild(at) {
			if s, ok := f.nodes[at]; ok {
				return s.posOf(at)
			}
		}
	}
	return Pos{Line: n.Line, Column: n.Column}
}

func firstChild(n *yaml.Node) *yaml.Node {
	if len(n.Content) == 0 {
		return nil
	}
	return n.Content[0]
}

// Adopt gives a node the position of the node that it was derived from.
func (f *Files) Adopt(made, from *yaml.Node) {
	if pos := f.Pos(from); pos.source != nil {
		f.setPos(made, pos.source, pos.Line, pos.Column)
	}
}

func (f *Files) setPos(n *yaml.Node, s *source, line, column int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.nodes == nil {
		f.nodes = map[*yaml.Node]*source{}
	}
	n.Line, n.Column, f.nodes[n] = line, column, s
}

const tooLarge = "%v: split it into a directory of smaller files"

func (f *Files) readInput(path string, p *Problems) ([]byte, bool) {
	f.mu.Lock()
	f.opened = append(f.opened, path)
	f.mu.Unlock()
	text, err := vault.ReadFile(path, inputfile.MaxSize)
	switch {
	case errors.Is(err, inputfile.ErrLarge):
		p.Add(Pos{File: path}, "", tooLarge, err)
	case err != nil:
		p.Add(Pos{File: path}, "", "%v%s", err, suggestSibling(path))
	}
	return text, err == nil
}

// suggestSibling suggests a similarly named file if path does not exist.
func suggestSibling(path string) string {
	if _, err := os.Lstat(path); err == nil {
		return ""
	}
	entries, _ := os.ReadDir(filepath.Dir(path)) // an unreadable directory gives no suggestion
	var names []string
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	if near := spelling.Nearest(filepath.Base(path), names); near != "" {
		return fmt.Sprintf(" (did you mean %s?)", filepath.Join(filepath.Dir(path), near))
	}
	return ""
}

// Placer records the position of a node that was built from a non-YAML text, and returns the node.
type Placer func(n *yaml.Node, line, column int) *yaml.Node

// LoadText reads a file that is not YAML. On failure it returns a nil Placer and adds the reason to p.
func (f *Files) LoadText(path string, p *Problems) (string, Placer) {
	text, ok := f.readInput(path, p)
	s := &source{name: path, text: text, problems: p}
	if !ok || !f.decodeSource(s, p) {
		return "", nil
	}
	s.text = inputfile.UnifyLineEnds(s.text)
	return string(s.text), f.newPlacer(s)
}

// Unwritten returns a Placer that assigns positions to nodes parsed from something other than a file, such as a
// program's output. Messages never quote that input.
func (f *Files) Unwritten(name string, p *Problems) Placer {
	return f.newPlacer(&source{name: name, problems: p, closed: true})
}

func (f *Files) newPlacer(s *source) Placer {
	return func(n *yaml.Node, line, column int) *yaml.Node {
		f.setPos(n, s, line, column)
		if s.vaulted && n.Value != "" { // no lock needed: a single reader creates all nodes of a text
			s.private = append(s.private, privateText{line, n.Value})
		}
		return n
	}
}
