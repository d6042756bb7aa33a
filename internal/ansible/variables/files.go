package variables

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
)

// The folders of a role or a playbook in which Ansible looks first.
const (
	FolderFiles     = "files"
	FolderTemplates = "templates"
	FolderVars      = "vars"
	FolderTasks     = "tasks"
)

// Store is the controller's files and environment, or the part of them that a host may know. Paths are absolute.
type Store interface {
	Exists(path string) bool
	Read(path string) ([]byte, error)
	Glob(pattern string) []string // regular files, sorted
	Getenv(name string) (text string, set bool)
}

// Files finds files by the names that tasks have for them.
type Files struct {
	Store
	Search []string // absolute folders: of the role, of the file with the task, and last of the playbook
	Folder string   // of the task's module; first_found looks there
	Home   string   // what ~ stands for
}

// Beside returns the files as a template sees them.
func (f Files) Beside(path string) Files {
	f.Search = slices.Insert(slices.Clone(f.Search), 0, filepath.Dir(path))
	return f
}

// Places returns the paths that a name may stand for, in Ansible's order.
func (f Files) Places(folder, name string) []string {
	if rest, atHome := strings.CutPrefix(name, "~/"); atHome {
		name = filepath.Join(f.Home, rest)
	}
	if filepath.IsAbs(name) {
		return []string{filepath.Clean(name)}
	}
	var places []string
	for _, base := range f.Search {
		for _, place := range []string{filepath.Join(base, folder, name), filepath.Join(base, name)} {
			if !slices.Contains(places, place) {
				places = append(places, place)
			}
		}
	}
	return places
}

// Find returns the path of a name. The error wraps fs.ErrNotExist.
func (f Files) Find(folder, name string) (string, error) {
	places := f.Places(folder, name)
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
func (f Files) ReadNamed(folder, name string) ([]byte, error) {
	path, err := f.Find(folder, name)
	if err != nil {
		return nil, err
	}
	return f.Read(path)
}

// Shown returns a path for a message: from the playbook's folder, if it lies below that.
func (f Files) Shown(path string) string {
	if len(f.Search) == 0 {
		return path
	}
	return strings.TrimPrefix(path, f.Search[len(f.Search)-1]+"/")
}

// Disk is the controller's own files and environment.
type Disk struct {
	Files *config.Files
	// Vaulted is told the content of each file that was encrypted. It may be nil.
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
	paths, _ := filepath.Glob(pattern) // a pattern that is malformed matches nothing, as in Python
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
