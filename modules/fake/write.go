package fake

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"syscall"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/modules"
)

// WriteFile implements modules.Host. The validation command can be stubbed; without a stub, the content is valid.
func (h *Host) WriteFile(_ context.Context, c modules.Content) error {
	if err := h.validateContent(c); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	place := h.resolveNoFollow(c.Path)
	if dir := h.files[path.Dir(place)]; dir == nil || !dir.mode.IsDir() {
		return pathError("write", c.Path, fs.ErrNotExist)
	}
	f := h.files[place]
	switch {
	case f == nil:
		f = h.newFile(0o644, c.Attributes, "")
	case !f.mode.IsRegular():
		return pathError("write", c.Path, fmt.Errorf("is not a regular file (%s)", f.mode))
	}
	f.setAttributes(c.Attributes)
	f.data, f.modified = string(c.Data), h.advanceClock()
	h.files[place] = f
	h.recordLine("write %s %s:%s %04o", c.Path, f.owner, f.group, linux.ModeBits(f.mode))
	h.recordBody(c.Data)
	if len(c.Validate) > 0 {
		h.recordLine("  validated by %s", quoteArgv(c.Validate))
	}
	h.noticeUnitFile(place)
	return nil
}

func (h *Host) validateContent(c modules.Content) error {
	if len(c.Validate) == 0 {
		return nil
	}
	argv := make([]string, len(c.Validate))
	temporary := path.Join(path.Dir(c.Path), "."+path.Base(c.Path)+".pgrun-0")
	for i, word := range c.Validate {
		argv[i] = strings.ReplaceAll(word, "{}", temporary)
	}
	h.mu.Lock()
	stub := h.findStub(argv)
	h.mu.Unlock()
	if stub == nil {
		return nil
	}
	if _, err := runStub(argv, stub, modules.Command{Argv: argv, Stdin: c.Data, User: c.ValidateUser}); err != nil {
		return fmt.Errorf("%s is not valid: %w", c.Path, err)
	}
	return nil
}

// MakeDir implements modules.Host.
func (h *Host) MakeDir(_ context.Context, name string, a modules.Attributes) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	place := h.resolvePath(name)
	f := h.files[place]
	if f == nil {
		h.makeParents(place)
		f = h.newFile(fs.ModeDir|0o755, a, "")
		h.files[place] = f
	}
	if !f.mode.IsDir() {
		return pathError("mkdir", name, syscall.ENOTDIR)
	}
	f.setAttributes(a)
	h.recordLine("mkdir %s %s:%s %04o", name, f.owner, f.group, linux.ModeBits(f.mode))
	return nil
}

// Link implements modules.Host.
func (h *Host) Link(_ context.Context, name, target string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	place := h.resolveNoFollow(name)
	if dir := h.files[path.Dir(place)]; dir == nil || !dir.mode.IsDir() {
		return pathError("symlink", name, fs.ErrNotExist)
	}
	if f := h.files[place]; f != nil && f.mode.IsDir() {
		return pathError("symlink", name, syscall.EISDIR)
	}
	link := h.newFile(fs.ModeSymlink|0o777, modules.Attributes{}, "")
	link.target = target
	h.files[place] = link
	h.recordLine("link %s -> %s", name, target)
	h.noticeUnitFile(place)
	return nil
}

// SetAttributes implements modules.Host.
func (h *Host) SetAttributes(_ context.Context, name string, a modules.Attributes) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.files[h.resolveNoFollow(name)]
	if f == nil {
		return pathError("chmod", name, fs.ErrNotExist)
	}
	f.setAttributes(a)
	h.advanceClock()
	h.recordLine("attributes %s %s:%s %04o", name, f.owner, f.group, linux.ModeBits(f.mode))
	return nil
}

// Remove implements modules.Host.
func (h *Host) Remove(_ context.Context, name string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	place := h.resolveNoFollow(name)
	if h.files[place] == nil {
		return nil
	}
	if h.files[place].mode.IsDir() && len(h.listChildren(place)) > 0 {
		return pathError("remove", name, syscall.ENOTEMPTY)
	}
	delete(h.files, place)
	h.advanceClock()
	h.recordLine("remove %s", name)
	h.noticeUnitFile(place)
	return nil
}
