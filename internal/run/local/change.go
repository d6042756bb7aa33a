//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/modules"
)

// MakeDir implements modules.Host.
func (h *Host) MakeDir(ctx context.Context, name string, a modules.Attributes) error {
	if err := checkContext(ctx); err != nil {
		return err
	}
	if _, _, err := h.accounts.resolveIDs(a); err != nil {
		return newPathError("mkdir", name, err)
	}
	d, err := h.openDir(name)
	if err == nil {
		defer d.close()
		return h.applyAttributes(d.fd, name, a)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := h.makeParents(path.Dir(path.Clean(name))); err != nil {
		return err
	}
	return h.makeSingleDir(name, a)
}

// makeParents creates a directory and its missing parents with default attributes.
func (h *Host) makeParents(name string) error {
	d, err := h.openDir(name)
	if err == nil {
		d.close()
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := h.makeParents(path.Dir(name)); err != nil {
		return err
	}
	return h.makeSingleDir(name, modules.Attributes{})
}

func (h *Host) makeSingleDir(name string, a modules.Attributes) error {
	d, base, err := h.openParent(name)
	if err != nil {
		return err
	}
	defer d.close()
	if a.Mode == 0 && h.task == nil {
		a.Mode = 0o755
	}
	// Create the directory writable only by root and set its owner afterwards, so that a crash in between cannot leave it
	// too permissive.
	bits := linux.ModeBits(a.Mode) & 0o755
	if a.Mode == 0 {
		bits = 0o777 // the umask decides
	}
	if err := unix.Mkdirat(d.fd, base, bits); err != nil && !errors.Is(err, unix.EEXIST) {
		return d.writeError(name, 0, err)
	}
	made, err := d.openChild(base)
	if err != nil {
		return newPathError("mkdir", name, err)
	}
	defer made.close()
	if err := h.applyAttributes(made.fd, name, a); err != nil {
		return err
	}
	return d.sync()
}

// SetAttributes implements modules.Host.
func (h *Host) SetAttributes(ctx context.Context, name string, a modules.Attributes) error {
	if err := checkContext(ctx); err != nil {
		return err
	}
	d, base, err := h.openParent(name)
	if err != nil {
		return err
	}
	defer d.close()
	fd, err := unix.Openat(d.fd, base, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return newPathError("open", name, err)
	}
	defer func() { _ = unix.Close(fd) }()
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		return newPathError("stat", name, err)
	}
	switch kind := stat.Mode & unix.S_IFMT; {
	case kind == unix.S_IFLNK && h.task == nil:
		return newPathError("chmod", name, errors.New("is a symbolic link: refusing to follow it"))
	case kind == unix.S_IFREG && stat.Nlink > 1 && !d.safe && h.task == nil:
		// Another user may have created it as a hard link to a system file.
		return newPathError("chmod", name, fmt.Errorf("has %d hard links and is in a directory that other users can write to",
			stat.Nlink))
	}
	return h.applyAttributes(fd, name, a)
}

// applyAttributes sets the owner, group and mode of the file that an O_PATH descriptor refers to.
func (h *Host) applyAttributes(fd int, name string, a modules.Attributes) error {
	uid, gid, err := h.accounts.resolveIDs(a)
	if err != nil {
		return newPathError("chown", name, err)
	}
	if uid >= 0 || gid >= 0 { // before the mode: chown clears set-user-ID
		if err := unix.Fchownat(fd, "", uid, gid, unix.AT_EMPTY_PATH); err != nil {
			return newPathError("chown", name, err)
		}
	}
	if bits := linux.ModeBits(a.Mode); bits != 0 {
		if err := unix.Fchmodat(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", fd), bits, 0); err != nil {
			return newPathError("chmod", name, err)
		}
	}
	return nil
}

// Link implements modules.Host.
func (h *Host) Link(ctx context.Context, name, target string) error {
	if err := checkContext(ctx); err != nil {
		return err
	}
	d, base, err := h.openParent(name)
	if err != nil {
		return err
	}
	defer d.close()
	removeStaleTemps(d, base)
	temporary := temporaryName(base)
	if err := unix.Symlinkat(target, d.fd, temporary); err != nil {
		return d.writeError(name, 0, err)
	}
	if err := unix.Renameat(d.fd, temporary, d.fd, base); err != nil {
		return newPathError("symlink", name, errors.Join(err, removeTemp(d, temporary)))
	}
	return d.sync()
}

// Remove implements modules.Host.
func (h *Host) Remove(ctx context.Context, name string) error {
	if err := checkContext(ctx); err != nil {
		return err
	}
	d, base, err := h.openParent(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer d.close()
	err = unix.Unlinkat(d.fd, base, 0)
	if errors.Is(err, unix.EISDIR) {
		err = unix.Unlinkat(d.fd, base, unix.AT_REMOVEDIR)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return newPathError("remove", name, err)
	}
	return d.sync()
}
