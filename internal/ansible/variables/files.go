package variables

import (
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/pyregexp"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// The subdirectories of a role or playbook that Ansible searches first.
const (
	FolderFiles     = "files"
	FolderTemplates = "templates"
	FolderVars      = "vars"
	FolderTasks     = "tasks"
)

// Store provides the controller's files and environment, or the subset that a host may see. Paths are absolute.
type Store interface {
	Exists(path string) bool
	Read(path string) ([]byte, error)
	Glob(pattern string) []string // regular files, sorted
	Getenv(name string) (text string, set bool)
	// Request is called before the paths or patterns are searched, so that a host can ask for what it was not sent.
	Request(places []string, patterns bool) error
	// Probe answers one of the questions of jinja.PluginPath, or runs the command of LookupPipe.
	Probe(question, subject string) (string, error)
}

// Files resolves the file names used in tasks.
type Files struct {
	Store
	Search []string // absolute directories: the role's, the task file's, and finally the playbook's
	Folder string   // the subdirectory for the task's module; first_found searches it
	Home   string   // the expansion of ~
}

// Beside returns a copy of f that first searches the directory of the template at path.
func (f Files) Beside(path string) Files {
	f.Search = slices.Insert(slices.Clone(f.Search), 0, filepath.Dir(path))
	return f
}

// Places returns the candidate paths for a name, in Ansible's search order.
func (f Files) Places(dir, name string) []string {
	if rest, atHome := strings.CutPrefix(name, "~/"); atHome {
		name = filepath.Join(f.Home, rest)
	}
	if filepath.IsAbs(name) {
		return []string{filepath.Clean(name)}
	}
	var places []string
	for _, base := range f.Search {
		for _, place := range []string{filepath.Join(base, dir, name), filepath.Join(base, name)} {
			places = lists.AppendNew(places, place)
		}
	}
	return places
}

// Find returns the first existing path for a name. The error wraps fs.ErrNotExist.
func (f Files) Find(dir, name string) (string, error) {
	places := f.Places(dir, name)
	if err := f.Request(places, false); err != nil {
		return "", err
	}
	if at := slices.IndexFunc(places, f.Exists); at >= 0 && name != "" {
		return places[at], nil
	}
	for i, place := range places {
		places[i] = f.Shown(place)
	}
	return "", &missingError{name, places}
}

type missingError struct {
	name   string
	places []string
}

func (e *missingError) Error() string {
	return fmt.Sprintf("the controller has no file %q; looked for %s", e.name, strings.Join(e.places, ", "))
}

func (e *missingError) Unwrap() error { return fs.ErrNotExist }

// ReadNamed finds a file and reads it.
func (f Files) ReadNamed(dir, name string) ([]byte, error) {
	path, err := f.Find(dir, name)
	if err != nil {
		return nil, err
	}
	return f.Read(path)
}

// Shown formats a path for a message. A path inside the playbook directory is made relative to that directory.
func (f Files) Shown(path string) string {
	if len(f.Search) == 0 {
		return path
	}
	return strings.TrimPrefix(path, f.Search[len(f.Search)-1]+"/")
}

// Disk is the Store for the controller's real files and environment.
type Disk struct {
	Files *config.Files
	// Vaulted is called with the decrypted content of each encrypted file. It may be nil.
	Vaulted func(content []byte)
}

// Exists implements Store.
func (Disk) Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Read implements Store.
func (d Disk) Read(path string) ([]byte, error) {
	content, vaulted, err := d.Files.ReadPlain(path)
	if vaulted && d.Vaulted != nil {
		d.Vaulted(content)
	}
	return content, err
}

// Glob implements Store.
func (Disk) Glob(pattern string) []string {
	paths, _ := filepath.Glob(pyregexp.TranslateGlob(pattern)) // a malformed pattern matches nothing, as in Python
	return slices.DeleteFunc(paths, func(path string) bool {
		info, err := os.Stat(path)
		if err != nil {
			return true
		}
		hidden := strings.HasPrefix(info.Name(), ".") && !strings.HasPrefix(filepath.Base(pattern), ".")
		return hidden || !info.Mode().IsRegular()
	})
}

// Getenv implements Store.
func (Disk) Getenv(name string) (string, bool) { return os.LookupEnv(name) }

// Request implements Store.
func (Disk) Request([]string, bool) error { return nil }

// Probe implements Store. It runs no command, because merely reading an inventory or a playbook must not.
func (Disk) Probe(question, path string) (string, error) {
	stat := os.Stat
	switch question {
	case LookupPipe:
		return "", &jinja.LimitError{Why: "the lookup pipe works only in a task: use set_fact, or !command"}
	case "expanduser":
		return expandUser(path), nil
	case "realpath":
		return ResolveLinks(path), nil
	case "link":
		stat = os.Lstat
	}
	info, err := stat(path)
	if err != nil {
		return "false", nil
	}
	kind := map[string]fs.FileMode{"directory": fs.ModeDir, "link": fs.ModeSymlink}[question]
	return strconv.FormatBool(question == "exists" || info.Mode().Type() == kind), nil
}

func expandUser(path string) string {
	first, _, _ := strings.Cut(path, "/")
	name, atHome := strings.CutPrefix(first, "~")
	if !atHome {
		return path
	}
	if name == "" {
		return os.Getenv("HOME") + path[len(first):]
	}
	account, err := user.Lookup(name)
	if err != nil {
		return path
	}
	return account.HomeDir + path[len(first):]
}

// ResolveLinks returns an absolute path without symbolic links. Its last parts need not exist.
func ResolveLinks(path string) string {
	path, _ = filepath.Abs(path) // without a working directory it is ""
	resolved, err := filepath.EvalSymlinks(path)
	if err == nil {
		return resolved
	}
	if filepath.Dir(path) == path || path == "" {
		return path
	}
	return filepath.Join(ResolveLinks(filepath.Dir(path)), filepath.Base(path))
}
