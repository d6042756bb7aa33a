package playbooks

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
)

// Imports can multiply.
const (
	maxPlays   = 1000
	maxImports = 5 * maxPlays
)

// Load reads a playbook and all that it imports. A name without a folder that
// is no file here is the built-in playbook of that name. What is wrong goes to
// the problems; what is returned then holds what could be understood.
func Load(path string, files *config.Files, p *config.Problems) *Playbook {
	return LoadWith(path, Options{}, files, p)
}

// Options are what a playbook with role folders or templates is read with.
type Options struct {
	// Own names the roles of the registry. They come before role folders of the same names. Without them only a
	// name with a slash means a folder.
	Own       []string
	RolesPath []string     // where role folders are, besides roles beside the playbook
	Vars      []*yaml.Node // mappings of variables for hosts, serial and imports; a later one overrides
}

// LoadWith is Load with options.
func LoadWith(path string, o Options, files *config.Files, p *config.Problems) *Playbook {
	l := newLoader(o, files, p)
	book := &Playbook{Path: path, Library: l.library}
	book.BuiltIn = l.load(source{written: path, path: path}, config.Pos{File: path}, nil)
	book.Plays = l.plays
	return book
}

// source is a playbook file, or a built-in playbook.
type source struct {
	written string // as it was named
	path    string // of the file
	builtIn bool
}

type loader struct {
	files    *config.Files
	problems *config.Problems
	library  *taskload.Library
	open     []source // being loaded: the importing files, outermost first
	plays    []Play
	tooMany  bool
	imports  int
}

// load reads one source; from is where it is named, inherited the tags of its
// import. It says whether it was a built-in playbook.
func (l *loader) load(s source, from config.Pos, inherited []string) (builtIn bool) {
	root, s, ok := l.read(s, from)
	if !ok {
		return s.builtIn
	}
	l.open = append(l.open, s)
	defer func() { l.open = l.open[:len(l.open)-1] }()
	l.playbook(root, s, inherited)
	return s.builtIn
}

func (l *loader) read(s source, from config.Pos) (*yaml.Node, source, bool) {
	if _, err := os.Stat(s.path); errors.Is(err, fs.ErrNotExist) {
		s.builtIn = true
	}
	if slices.ContainsFunc(l.open, s.same) {
		l.problems.Add(from, "import_playbook", "the playbook imports itself: %s", l.chain(s))
		return nil, s, false
	}
	if !s.builtIn {
		root := l.files.LoadWith(s.path, `a playbook is a list of plays, each "- hosts: etcd" with "roles: [...]" below it`, l.problems)
		return root, s, root != nil
	}
	text, err := BuiltIn(s.written) // none has a folder in its name
	if err != nil {
		s.builtIn = false
		l.missing(s, from)
		return nil, s, false
	}
	root := l.files.Parse("built-in "+s.written, text, l.problems)
	return root, s, root != nil
}

// missing reports a playbook that is neither a file nor built in.
func (l *loader) missing(s source, from config.Pos) {
	base, hint := filepath.Base(s.written), "; built in are "+strings.Join(BuiltIns(), ", ")
	near := config.Nearest(base, BuiltIns())
	switch {
	case near == base:
		hint = "; the built-in one is named without a folder: " + base
	case near != "":
		hint = " (did you mean the built-in " + near + "?)"
	}
	l.problems.Add(from, "", "there is no playbook %q%s", s.written, hint)
}

// same compares where two sources are, however they are written.
func (s source) same(other source) bool {
	if s.builtIn || other.builtIn {
		return s.builtIn == other.builtIn && s.written == other.written
	}
	a, errA := os.Stat(s.path)
	b, errB := os.Stat(other.path)
	return errA == nil && errB == nil && os.SameFile(a, b)
}

func (l *loader) chain(last source) string {
	var names []string
	for _, s := range append(slices.Clone(l.open), last) {
		names = append(names, filepath.Base(s.path))
	}
	return strings.Join(names, " imports ")
}

const importPlaybook = "import_playbook"

func isImport(key *yaml.Node) bool {
	return key.Value == importPlaybook || key.Value == "ansible.builtin."+importPlaybook
}

func (l *loader) imported(n *yaml.Node, s source, inherited []string) {
	var file *yaml.Node
	tags := slices.Clone(inherited)
	for _, p := range l.pairs(n, "", importKeys(), func(key string) string {
		if slices.Contains(playKeys(), key) {
			return "not beside import_playbook, which stands for whole plays"
		}
		return refusedPlayKey(key)
	}) {
		switch p.name {
		case importPlaybook:
			file = p.value
		case "tags":
			tags = append(tags, l.tags(p.value, "tags")...)
		}
	}
	name, ok := l.text(file, importPlaybook, "the name of a playbook")
	if !ok {
		return
	}
	if l.imports++; l.imports > maxImports {
		if l.imports == maxImports+1 {
			l.problem(file, importPlaybook, "more than %d imports", maxImports)
		}
		return
	}
	path := name
	if !filepath.IsAbs(name) && !s.builtIn {
		path = filepath.Join(filepath.Dir(s.path), name)
	}
	l.load(source{written: name, path: path, builtIn: s.builtIn}, l.files.Pos(file), tags)
}
