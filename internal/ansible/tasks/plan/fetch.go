package plan

import (
	"cmp"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/wildcard"
)

// destination is where a fetch task may write.
type destination struct {
	dir string // the part of the path that is known before the run
	// below matches the rest. What the host computes cannot span directories.
	below  string
	isTree bool // any path below that is allowed
}

func (d destination) allows(name string) bool {
	want, have := strings.Split(d.below, "/"), strings.Split(name, "/")
	if d.isTree && len(have) > len(want) {
		have = have[:len(want)]
	} else if d.isTree {
		return false
	}
	return slices.EqualFunc(want, have, func(pattern, part string) bool {
		return pattern == part || strings.Contains(pattern, "*") && wildcard.Match(pattern, part)
	})
}

// listDestinations returns patterns for what the parameter dest may be.
func (r *taskScan) listDestinations(f tasks.Frame) (patterns []string) {
	pattern, exact := r.resolveArgument(f, "dest")
	if exact || !strings.HasPrefix(strings.TrimLeft(pattern, "/"), "*") {
		return []string{pattern}
	}
	for _, dir := range r.temporary.sorted() {
		patterns = append(patterns, dir+pattern[1:])
	}
	// A variable may have any of the values that the playbook gives it.
	part := leadingVariable.FindStringSubmatch(cmp.Or(value.Get(r.task.Args, "dest"), value.Null()).Value)
	if part == nil {
		return patterns
	}
	starts := slices.Clone(r.host.assigned[part[1]])
	for _, layer := range r.listPossibleLayers(r.newStaticScope(f)) {
		if written := value.Get(layer, part[1]); value.IsText(written) {
			starts = append(starts, r.toGlob(f, written.Value))
		}
	}
	for _, start := range starts {
		if start != "" && !strings.HasPrefix(strings.TrimLeft(start, "/"), "*") {
			patterns = append(patterns, start+r.toGlob(f, part[2]))
		}
	}
	return patterns
}

var leadingVariable = regexp.MustCompile(`^\{\{\s*(\w+)\s*\}\}(.*)$`)

func (r *taskScan) recordDestination(f tasks.Frame) {
	candidates := r.listDestinations(f)
	if len(candidates) == 0 && !r.local {
		r.reportFileError(r.Library.Pos(r.task), true, errors.New(`the "dest" of fetch must begin with a directory that `+
			"is known before the run, or a host could write anywhere on the controller"))
	}
	flatArgument, _ := r.resolveArgument(f, "flat")
	flat, _ := value.Boolean(value.Text(flatArgument))
	for _, dest := range candidates {
		path := tasks.Locate(dest, r.source.Dir, r.fileFinder(f).Home)
		switch {
		case !flat:
			path = filepath.Join(path, r.host.Name)
		case strings.HasSuffix(dest, "/"):
			name := "*"
			if src, known := r.resolveArgument(f, "src"); known && !strings.Contains(filepath.Base(src), "$") {
				name = filepath.Base(src)
			}
			path = filepath.Join(path, name)
		}
		known, _, _ := strings.Cut(path, "*")
		dir, _ := filepath.Split(known)
		r.uploadsTo[r.task.ID] = append(r.uploadsTo[r.task.ID], destination{dir, path[len(dir):], !flat})
	}
}

// openDestination returns the directory that confines a fetched file, and the file's name in it.
func (s *Supplier) openDestination(task int, path string) (*os.Root, string, error) {
	for _, to := range s.currentWalker().uploadsTo[task] {
		name, inside := strings.CutPrefix(path, to.dir)
		if !inside || path != filepath.Clean(path) || !to.allows(name) {
			continue
		}
		if err := os.MkdirAll(to.dir, 0o777); err != nil {
			return nil, "", err
		}
		root, err := os.OpenRoot(to.dir)
		return root, name, err
	}
	return nil, "", fmt.Errorf("fetch does not write %q: dest must begin with a directory that is known before the run, "+
		"or that tempfile has made on the controller, and the file must be within it", path)
}

// receiveFile compares or writes a file of fetch.
func (s *Supplier) receiveFile(q *tasks.Query) (string, error) {
	root, name, err := s.openDestination(q.Task, q.Subjects[0])
	if err != nil {
		return "", err
	}
	defer root.Close()
	s.planner.mu.Lock()
	s.planner.fetched[q.Subjects[0]], s.planner.fetched[variables.ResolveLinks(q.Subjects[0])] = true, true
	s.planner.mu.Unlock()
	if q.Kind == tasks.QueryCompare {
		return compareFile(root, name, q.Subjects[1])
	}
	// Hosts may send to the same path at once. An interrupted transfer leaves the old file as it was.
	partial := filepath.Join(filepath.Dir(name), fmt.Sprintf(".pgrun-%x", sha1.Sum([]byte(s.host.Name+"/"+name))))
	if err := appendPart(root, partial, name, q); err != nil {
		return "", errors.Join(err, root.RemoveAll(partial))
	}
	if len(q.Data) > 0 {
		return "", nil
	}
	defer s.planner.Changed()
	return "", root.Rename(partial, name)
}

func compareFile(root *os.Root, name, checksum string) (string, error) {
	file, err := root.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "false", nil
	}
	if err != nil {
		return "", err
	}
	defer file.Close()
	sum := sha1.New()
	if _, err := io.Copy(sum, file); err != nil {
		return "", fmt.Errorf("%w; to fetch into a directory, end dest with a slash", err)
	}
	return strconv.FormatBool(hex.EncodeToString(sum.Sum(nil)) == checksum), nil
}

func appendPart(root *os.Root, partial, replaced string, q *tasks.Query) error {
	flags, mode := os.O_WRONLY|os.O_APPEND, fs.FileMode(0o666)
	if q.Offset == 0 {
		flags |= os.O_CREATE | os.O_TRUNC
	}
	if old, err := root.Stat(replaced); err == nil {
		mode = old.Mode().Perm() | 0o200
	}
	if err := root.MkdirAll(filepath.Dir(partial), 0o777); err != nil {
		return err
	}
	file, err := root.OpenFile(partial, flags, mode)
	if err != nil {
		return err
	}
	_, err = file.Write(q.Data)
	return errors.Join(err, file.Close())
}
