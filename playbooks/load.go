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
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

// Limits on plays and imports, because nested imports can grow exponentially.
const (
	maxPlays   = 1000
	maxImports = 5 * maxPlays
)

// Load reads a playbook and everything that it imports. A name without a directory refers to the built-in playbook if
// no such file exists. Errors are added to p, and the result then holds the parts that could be parsed.
func Load(path string, files *config.Files, p *config.Problems) *Playbook {
	return LoadWith(path, Options{}, files, p)
}

// Options configure how a playbook with role directories or templates is loaded.
type Options struct {
	// Own lists the roles in the registry. They take precedence over role directories with the same names. If Own is nil,
	// only a name with a slash refers to a directory.
	Own       []string
	RolesPath []string     // where to search for role directories, in addition to roles/ next to the playbook
	Vars      []*yaml.Node // mappings of variables for hosts, serial and imports; a later one overrides

	CollectionsPath []string // where collections are installed, in addition to collections/ next to the playbook
	ForceHandlers   bool     // the default of force_handlers
	StartAt         string   // the name of the first task to run, which may have wildcards
	BuiltIn         bool     // load the built-in playbook, even if there is a file of its name
}

// LoadWith is Load with options.
func LoadWith(path string, o Options, files *config.Files, p *config.Problems) *Playbook {
	l := newLoader(o, files, p)
	book := &Playbook{Path: path, Library: l.library}
	book.BuiltIn = l.loadSource(source{written: path, path: path, builtIn: o.BuiltIn}, config.Pos{File: path}, nil)
	if book.Plays = l.plays; o.StartAt != "" {
		book.Plays = l.skipUntil(o.StartAt)
	}
	return book
}

// skipUntil returns the plays from the named task on.
func (l *loader) skipUntil(task string) []Play {
	flag := config.Pos{File: "--start-at-task"}
	for at, play := range l.plays {
		if play.Tasks == nil || !play.Tasks.SkipUntil(task) {
			continue
		}
		if len(play.Roles) > 0 {
			l.problems.Add(flag, "", "the play %q also has pgrun's own roles: choose its tasks with --tags", play.Name)
		}
		return l.plays[at:]
	}
	l.problems.Add(flag, "", "no task is named %q: --list-tasks shows them; pgrun's own roles are safe to rerun from "+
		"the start", task)
	return l.plays
}

// source is a playbook file, or a built-in playbook.
type source struct {
	written string // the name as written
	path    string // the resolved file path
	builtIn bool
}

type loader struct {
	files    *config.Files
	problems *config.Problems
	library  *taskload.Library
	open     []source // the files currently being loaded, outermost first
	plays    []Play
	tooMany  bool
	imports  int
}

// loadSource reads one playbook, and reports whether it is built in. For an imported playbook, "from" is the position
// of the import and "inherited" holds the import's tags.
func (l *loader) loadSource(s source, from config.Pos, inherited []string) (builtIn bool) {
	root, s, ok := l.readSource(s, from)
	if !ok {
		return s.builtIn
	}
	l.open = append(l.open, s)
	defer func() { l.open = l.open[:len(l.open)-1] }()
	l.parsePlaybook(root, s, inherited)
	return s.builtIn
}

func (l *loader) readSource(s source, from config.Pos) (*yaml.Node, source, bool) {
	if _, err := os.Stat(s.path); errors.Is(err, fs.ErrNotExist) {
		s.builtIn = true
	}
	if slices.ContainsFunc(l.open, s.isSame) {
		l.problems.Add(from, "import_playbook", "the playbook imports itself: %s", l.importChain(s))
		return nil, s, false
	}
	if !s.builtIn {
		root := l.files.LoadAsAnsible(s.path,
			`a playbook is a list of plays, each "- hosts: etcd" with "roles: [...]" below it`, l.problems)
		return root, s, root != nil
	}
	text, err := BuiltIn(s.written) // no built-in name contains a directory
	if err != nil {
		s.builtIn = false
		l.reportMissing(s, from)
		return nil, s, false
	}
	root := l.files.Parse("built-in "+s.written, text, l.problems)
	return root, s, root != nil
}

// reportMissing reports a playbook that is neither a file nor built in.
func (l *loader) reportMissing(s source, from config.Pos) {
	base, hint := filepath.Base(s.written), "; `pgrun --help` lists the built-in playbooks"
	files, _ := filepath.Glob(filepath.Join(filepath.Dir(s.path), "*.y*ml")) // an odd directory name gives no hint
	file, near := nearestPlaybook(base, files), nearestPlaybook(base, BuiltIns())
	switch {
	case near == base:
		hint = "; to use the built-in playbook, omit the directory: " + base
	case file != "" && spelling.Distance(base, filepath.Base(file)) <= spelling.Distance(base, near),
		file != "" && near == "":
		hint = " (did you mean " + filepath.Join(filepath.Dir(s.written), filepath.Base(file)) + "?)"
	case near != "":
		hint = " (did you mean the built-in " + near + "?)"
	}
	l.problems.Add(from, "", "there is no playbook %q%s", s.written, hint)
}

// nearestPlaybook returns the path whose name is a likely spelling of name, or "". Extensions do not count. Failing
// that, it returns the only path that has all words of name, as recover-quorum.yml has those of quorum.yml.
func nearestPlaybook(name string, paths []string) string {
	stem := func(path string) string { return strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)) }
	split := func(stem string) []string {
		return strings.FieldsFunc(strings.ToLower(stem), func(r rune) bool { return r == '-' || r == '_' })
	}
	stems := lists.Map(paths, stem)
	// Names are short, and a wrong guess such as site.yml for pitr.yml would do harm if it were followed.
	near := spelling.Nearest(stem(name), stems)
	if near != "" && 3*spelling.Distance(strings.ToLower(stem(name)), strings.ToLower(near)) <= len(stem(name)) {
		return paths[slices.Index(stems, near)]
	}
	words := split(stem(name))
	partial := slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		has := split(stem(path))
		return slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(has, word) })
	})
	if len(partial) != 1 {
		return ""
	}
	return partial[0]
}

// isSame reports whether two sources are the same playbook, even if their names differ.
func (s source) isSame(other source) bool {
	if s.builtIn || other.builtIn {
		return s.builtIn == other.builtIn && s.written == other.written
	}
	a, errA := os.Stat(s.path)
	b, errB := os.Stat(other.path)
	return errA == nil && errB == nil && os.SameFile(a, b)
}

func (l *loader) importChain(last source) string {
	names := lists.Map(append(slices.Clone(l.open), last), func(s source) string { return filepath.Base(s.path) })
	return strings.Join(names, " imports ")
}

const importPlaybook = "import_playbook"

func isImport(key *yaml.Node) bool {
	return key.Value == importPlaybook || key.Value == "ansible.builtin."+importPlaybook
}

func (l *loader) parseImport(n *yaml.Node, s source, inherited []string) {
	var file *yaml.Node
	tags := slices.Clone(inherited)
	for _, p := range l.knownPairs(n, "", importKeys(), func(key string) string {
		if slices.Contains(playKeys(), key) {
			return "is not allowed beside import_playbook, which imports whole plays"
		}
		return refusedPlayKey(key)
	}) {
		switch p.name {
		case importPlaybook:
			file = p.value
		case "tags":
			tags = append(tags, l.readTags(p.value, "tags")...)
		}
	}
	name, ok := l.readString(file, importPlaybook, "the name of a playbook")
	if !ok {
		return
	}
	if l.imports++; l.imports > maxImports {
		if l.imports == maxImports+1 {
			l.addProblem(file, importPlaybook, "more than %d imports", maxImports)
		}
		return
	}
	path := name
	if !filepath.IsAbs(name) && !s.builtIn {
		path = filepath.Join(filepath.Dir(s.path), name)
	}
	l.loadSource(source{written: name, path: path, builtIn: s.builtIn}, l.files.Pos(file), tags)
}
