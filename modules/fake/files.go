package fake

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/modules"
)

type file struct {
	mode         fs.FileMode
	owner, group string
	data         string
	target       string
	modified     time.Time
	changed      time.Time // ctime, if it differs from modified
}

// Put creates a file and its parent directories without logging a change. Only the first Attributes argument is used.
func (h *Host) Put(name, content string, a ...modules.Attributes) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.makeParents(name)
	h.files[path.Clean(name)] = h.newFile(0o644, append(a, modules.Attributes{})[0], content)
}

// PutBack restores a file with its old modification time, like cp -p or mv.
func (h *Host) PutBack(name, content string, modified time.Time) {
	h.Put(name, content)
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.files[path.Clean(name)]
	f.modified, f.changed = modified, f.modified
}

// PutDir creates a directory without logging a change.
func (h *Host) PutDir(name string, a modules.Attributes) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.makeParents(name)
	h.files[path.Clean(name)] = h.newFile(fs.ModeDir|0o755, a, "")
}

// PutLink creates a symbolic link without logging a change.
func (h *Host) PutLink(name, target string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.makeParents(name)
	link := h.newFile(fs.ModeSymlink|0o777, modules.Attributes{}, "")
	link.target = target
	h.files[path.Clean(name)] = link
}

// Delete removes a file without logging a change.
func (h *Host) Delete(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.files, path.Clean(name))
}

// Content returns a file's content, or "" if the file does not exist.
func (h *Host) Content(name string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if f := h.files[h.resolvePath(name)]; f != nil {
		return f.data
	}
	return ""
}

func (h *Host) newFile(mode fs.FileMode, a modules.Attributes, content string) *file {
	f := &file{mode: mode, owner: "root", group: "root", data: content, modified: h.advanceClock()}
	f.setAttributes(a)
	return f
}

func (f *file) setAttributes(a modules.Attributes) {
	if a.Owner != "" {
		f.owner = a.Owner
	}
	if a.Group != "" {
		f.group = a.Group
	}
	if bits := linux.ModeBits(a.Mode); bits != 0 {
		f.mode = f.mode.Type() | fs.FileMode(bits&0o777)
		for flag, bit := range map[fs.FileMode]uint32{fs.ModeSetuid: 0o4000, fs.ModeSetgid: 0o2000, fs.ModeSticky: 0o1000} {
			if bits&bit != 0 {
				f.mode |= flag
			}
		}
	}
}

func (h *Host) makeParents(name string) {
	for dir := path.Dir(path.Clean(name)); h.files[dir] == nil; dir = path.Dir(dir) {
		h.files[dir] = h.newFile(fs.ModeDir|0o755, modules.Attributes{}, "")
	}
}

// resolvePath follows all links in a path.
func (h *Host) resolvePath(name string) string {
	name = path.Clean(name)
	for range 20 {
		dir := h.resolveParent(name)
		name = path.Join(dir, path.Base(name))
		f := h.files[name]
		if f == nil || f.mode&fs.ModeSymlink == 0 {
			break
		}
		name = absolutePath(dir, f.target)
	}
	return name
}

func (h *Host) resolveParent(name string) string {
	dir := path.Dir(name)
	if dir == "/" {
		return dir
	}
	return h.resolvePath(dir)
}

func absolutePath(dir, target string) string {
	if path.IsAbs(target) {
		return path.Clean(target)
	}
	return path.Join(dir, target)
}

func pathError(op, name string, err error) error { return &fs.PathError{Op: op, Path: name, Err: err} }

// Lstat implements modules.Reader.
func (h *Host) Lstat(_ context.Context, name string) (*modules.Stat, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.files[h.resolveNoFollow(name)]
	if f == nil {
		return nil, pathError("lstat", name, fs.ErrNotExist)
	}
	changed := f.changed
	if changed.Before(f.modified) {
		changed = f.modified
	}
	uid := -1
	if f.owner == "root" {
		uid = 0
	}
	return &modules.Stat{
		Mode: f.mode, Owner: f.owner, Group: f.group, UID: uid, GID: -1, Size: int64(len(h.fileData(name, f))),
		ModTime: f.modified, Changed: changed, Target: f.target,
	}, nil
}

// resolveNoFollow follows the links in a path, except in the last component.
func (h *Host) resolveNoFollow(name string) string {
	name = path.Clean(name)
	return path.Join(h.resolveParent(name), path.Base(name))
}

func (h *Host) fileData(name string, f *file) string {
	if path.Clean(name) == "/var/lib/dpkg/status" && f.data == "" {
		return h.renderStatus()
	}
	return f.data
}

// ReadFile implements modules.Reader.
func (h *Host) ReadFile(_ context.Context, name string, limit int64) ([]byte, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.files[h.resolvePath(name)]
	if f == nil {
		return nil, pathError("open", name, fs.ErrNotExist)
	}
	if f.mode.IsDir() {
		return nil, pathError("read", name, syscall.EISDIR)
	}
	limit = cmp.Or(limit, 1<<20)
	data := h.fileData(name, f)
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%s: larger than %d bytes", name, limit)
	}
	return []byte(data), nil
}

// ReadDir implements modules.Reader.
func (h *Host) ReadDir(_ context.Context, name string) ([]string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	dir := h.resolvePath(name)
	f := h.files[dir]
	if f == nil {
		return nil, pathError("open", name, fs.ErrNotExist)
	}
	if !f.mode.IsDir() {
		return nil, pathError("readdir", name, syscall.ENOTDIR)
	}
	return h.listChildren(dir), nil
}

func (h *Host) listChildren(dir string) []string {
	names := []string{}
	for other := range maps.Keys(h.files) {
		if other != "/" && path.Dir(other) == dir {
			names = append(names, path.Base(other))
		}
	}
	slices.Sort(names)
	return names
}

// Tree lists all files under a directory, sorted, for assertions about leftover files.
func (h *Host) Tree(dir string) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var names []string
	for name := range maps.Keys(h.files) {
		if strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
