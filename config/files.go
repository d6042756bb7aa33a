package config

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"gopkg.in/yaml.v3"
)

// maxFile is the size limit of a YAML file. Inventories of thousands of hosts
// are smaller.
const maxFile = 4 << 20

// Files remembers which file each node came from, and the secrets that were
// resolved. The zero value is ready to use, also by several goroutines.
type Files struct {
	mu      sync.Mutex
	nodes   map[*yaml.Node]*source
	secrets map[string]*resolved
	derived []func(context.Context) (string, error)
	stores  Stores
	vault   Vault
	opened  []string // files that were read
	// distrust returns why a program that a file names is not run. CheckTrust sets it.
	distrust func(file string, argv []string) string
}

// Opened returns the files that were read.
func (f *Files) Opened() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.opened)
}

// Named returns what is written after a tag such as !file, from which secrets and texts
// come, sorted.
func (f *Files) Named(tag string) []string {
	var names []string
	for _, n := range f.sources() {
		if n.ShortTag() == tag {
			names = append(names, n.Value)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Load reads and parses a YAML file. It returns nil when it cannot; p says why.
// Aliases and merge keys are already replaced by what they stand for.
func (f *Files) Load(path string, p *Problems) *yaml.Node {
	return f.LoadWith(path, "write what it should contain", p)
}

// LoadWith is Load with a text that says what to write into an empty file.
func (f *Files) LoadWith(path, holds string, p *Problems) *yaml.Node {
	text, ok := f.read(path, p)
	if !ok {
		return nil
	}
	return f.parse(&source{name: path, text: text, holds: holds}, p)
}

// LoadVars reads a file of variables: a mapping, which may be empty. It returns
// an empty mapping for an empty file, and nil when there was a problem.
func (f *Files) LoadVars(path string, p *Problems) *yaml.Node {
	n := f.LoadWith(path, "", p)
	if n != nil && n.Kind != yaml.MappingNode {
		p.Add(f.Pos(n), "", "a file of variables is a mapping (name: value), not %s", kindOf(n))
		return nil
	}
	return n
}

// Parse parses YAML text under a name, like Load.
func (f *Files) Parse(name string, text []byte, p *Problems) *yaml.Node {
	return f.parse(&source{name: name, text: text, holds: "write what it should contain"}, p)
}

// Pos returns a node's place. The place of a mapping that Merge made is that of
// its first key.
func (f *Files) Pos(n *yaml.Node) Pos {
	if n == nil {
		return Pos{}
	}
	if f != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		for at := n; at != nil; at = first(at) {
			if s, ok := f.nodes[at]; ok {
				return s.pos(at)
			}
		}
	}
	return Pos{Line: n.Line, Column: n.Column}
}

func first(n *yaml.Node) *yaml.Node {
	if len(n.Content) == 0 {
		return nil
	}
	return n.Content[0]
}

// Adopt gives a node the place of the one that it was made from.
func (f *Files) Adopt(made, from *yaml.Node) {
	if pos := f.Pos(from); pos.source != nil {
		f.place(made, pos.source, pos.Line, pos.Column)
	}
}

func (f *Files) place(n *yaml.Node, s *source, line, column int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.nodes == nil {
		f.nodes = map[*yaml.Node]*source{}
	}
	n.Line, n.Column, f.nodes[n] = line, column, s
}

// ReadFile reads a file that a person has written, up to the size limit of a
// YAML file, without a byte order mark. Its errors do not name the file.
func ReadFile(path string) ([]byte, error) {
	text, err := readFile(path, maxFile)
	if wide := wideEncoding(text); wide != "" {
		return nil, fmt.Errorf("is %s: save it as UTF-8", wide)
	}
	return withoutBOM(text), err
}

func (f *Files) read(path string, p *Problems) ([]byte, bool) {
	f.mu.Lock()
	f.opened = append(f.opened, path)
	f.mu.Unlock()
	text, err := readFile(path, maxFile)
	switch {
	case errors.Is(err, errLarge):
		p.Add(Pos{File: path}, "", "%v: split it, a folder of files can take its place", err)
	case err != nil:
		p.Add(Pos{File: path}, "", "%v%s", err, beside(path))
	}
	return text, err == nil
}

// beside suggests a file of nearly the same name for one that is not there.
func beside(path string) string {
	if _, err := os.Lstat(path); err == nil {
		return ""
	}
	entries, _ := os.ReadDir(filepath.Dir(path)) // without entries there is nothing to suggest
	var names []string
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	if near := Nearest(filepath.Base(path), names); near != "" {
		return fmt.Sprintf(" (did you mean %s?)", filepath.Join(filepath.Dir(path), near))
	}
	return ""
}

var errLarge = errors.New("the most that pgrun reads of one file")

// readFile reads a file of at most limit bytes; its errors do not name it.
func readFile(path string, limit int64) ([]byte, error) {
	// Opening a pipe that no program writes to would block.
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, Reason(err)
	}
	defer file.Close()
	if err := readable(file); err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(file, limit+1))
	if err != nil {
		return nil, Reason(err)
	}
	if int64(len(text)) > limit {
		return nil, fmt.Errorf("is larger than %d KiB, %w", limit>>10, errLarge)
	}
	return text, nil
}

// readable refuses files that are not regular. It allows the pipe of a shell's
// <(command), and reads it for as long as a command may take.
func readable(file *os.File) error {
	info, err := file.Stat()
	switch {
	case err != nil:
		return Reason(err)
	case info.IsDir():
		return errors.New("is a folder, not a file")
	case info.Mode().IsRegular():
		return nil
	case info.Mode()&os.ModeNamedPipe != 0 && filepath.Dir(file.Name()) == "/dev/fd":
		return file.SetReadDeadline(time.Now().Add(askFor))
	}
	return errors.New("is not a regular file")
}

// Reason returns an error of package os without the path.
func Reason(err error) error {
	var at *fs.PathError
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errors.New("there is no such file")
	case errors.As(err, &at):
		return at.Err
	}
	return err
}

// Placer gives a node that was made of a text its place there, and returns it.
type Placer func(n *yaml.Node, line, column int) *yaml.Node

// LoadText reads a file that is not YAML. It returns a nil Placer when it cannot; p says why.
func (f *Files) LoadText(path string, p *Problems) (string, Placer) {
	text, ok := f.read(path, p)
	s := &source{name: path, text: withoutBOM(text), problems: p}
	if !ok || !f.unlock(s, p) || !s.clean(p) {
		return "", nil
	}
	if !bytes.Contains(s.text, []byte("\n")) {
		s.text = bytes.ReplaceAll(s.text, []byte("\r"), []byte("\n"))
	}
	return string(s.text), f.placer(s)
}

// Unwritten returns the Placer of what no file has, such as a program's output. Messages have no excerpt of it.
func (f *Files) Unwritten(name string, p *Problems) Placer {
	return f.placer(&source{name: name, problems: p, closed: true})
}

func (f *Files) placer(s *source) Placer {
	return func(n *yaml.Node, line, column int) *yaml.Node {
		f.place(n, s, line, column)
		if s.vaulted && n.Value != "" { // one reader makes all nodes of a text
			s.private = append(s.private, privateText{line, n.Value})
		}
		return n
	}
}
