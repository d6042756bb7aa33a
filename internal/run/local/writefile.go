//go:build linux

package local

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
)

// temporaryMark is part of the names of temporary files.
const temporaryMark = ".pgrun-"

// WriteFile implements modules.Host.
func (h *Host) WriteFile(ctx context.Context, c modules.Content) error {
	if err := checkContext(ctx); err != nil {
		return err
	}
	d, base, err := h.openParent(c.Path)
	if err != nil {
		return err
	}
	defer d.close()
	wanted, err := h.resolveOwnership(d, base, c)
	if err != nil {
		return newPathError("write", c.Path, err)
	}
	removeStaleTemps(d, base)
	temporary := temporaryName(base)
	if err := d.writeTemp(temporary, wanted, bytes.NewReader(c.Data)); err != nil {
		return d.writeError(c.Path, len(c.Data), errors.Join(err, removeTemp(d, temporary)))
	}
	if err := h.validateFile(ctx, c, path.Join(d.path, temporary)); err != nil {
		return errors.Join(err, removeTemp(d, temporary))
	}
	if err := unix.Renameat(d.fd, temporary, d.fd, base); err != nil {
		return d.writeError(c.Path, len(c.Data), errors.Join(err, removeTemp(d, temporary)))
	}
	if err := d.sync(); err != nil {
		return newPathError("sync", path.Dir(c.Path), err)
	}
	return nil
}

// ownership is the owner, group and mode of a file to be written. A uid or gid of -1 means that of this process.
type ownership struct {
	uid, gid int
	mode     uint32
}

// resolveOwnership returns the ownership of the new file. Attributes that c does not set come from the replaced file,
// or from the defaults.
func (h *Host) resolveOwnership(d dirHandle, base string, c modules.Content) (ownership, error) {
	uid, gid, err := h.accounts.resolveIDs(c.Attributes)
	if err != nil {
		return ownership{}, err
	}
	o := ownership{uid: uid, gid: gid, mode: linux.ModeBits(c.Mode)}
	fallback := h.defaultOwnership()
	var old unix.Stat_t
	switch err := unix.Fstatat(d.fd, base, &old, unix.AT_SYMLINK_NOFOLLOW); {
	case errors.Is(err, unix.ENOENT):
	case err != nil:
		return o, err
	case old.Mode&unix.S_IFMT == unix.S_IFLNK:
		target, _ := readlinkAt(d.fd, base)
		return o, fmt.Errorf("is a symbolic link to %s: refusing to write through it", target)
	case old.Mode&unix.S_IFMT != unix.S_IFREG:
		return o, fmt.Errorf("is not a regular file (%s)", fileMode(old.Mode))
	default:
		fallback = ownership{uid: int(old.Uid), gid: int(old.Gid), mode: old.Mode & 0o7777}
	}
	if o.uid < 0 {
		o.uid = fallback.uid
	}
	if o.gid < 0 {
		o.gid = fallback.gid
	}
	o.mode = cmp.Or(o.mode, fallback.mode)
	return o, nil
}

// defaultOwnership returns the ownership of a new file without explicit attributes.
func (h *Host) defaultOwnership() ownership {
	switch {
	case h.task != nil:
		return ownership{uid: -1, gid: -1, mode: 0o666 &^ h.Umask()}
	case os.Geteuid() == 0:
		return ownership{mode: 0o644}
	}
	return ownership{uid: -1, gid: -1, mode: 0o644}
}

// temporaryPrefix returns the prefix of a temporary file's name. It truncates base to stay within the name length
// limit.
func temporaryPrefix(base string) string { return "." + base[:min(len(base), 200)] + temporaryMark }

func temporaryName(base string) string {
	random := make([]byte, 6)
	_, _ = rand.Read(random) // never fails
	return fmt.Sprintf("%s%x", temporaryPrefix(base), random)
}

// removeStaleTemps removes temporary files left by killed runs.
func removeStaleTemps(d dirHandle, base string) {
	names, err := d.listNames()
	if err != nil {
		return
	}
	for _, name := range names {
		if strings.HasPrefix(name, temporaryPrefix(base)) {
			_ = unix.Unlinkat(d.fd, name, 0)
		}
	}
}

// writeTemp writes the temporary file. It sets owner and mode first, so the content is never exposed.
func (d dirHandle) writeTemp(name string, o ownership, data io.Reader) error {
	fd, err := unix.Openat(d.fd, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(fd), path.Join(d.path, name))
	defer file.Close()
	if o.uid >= 0 || o.gid >= 0 {
		if err := unix.Fchown(fd, o.uid, o.gid); err != nil {
			return fmt.Errorf("cannot set the file's owner: %w", err)
		}
	}
	if err := unix.Fchmod(fd, o.mode); err != nil {
		return err
	}
	if _, err := io.Copy(file, data); err != nil {
		return unwrapPathError(err)
	}
	if err := file.Sync(); err != nil {
		return unwrapPathError(err)
	}
	return unwrapPathError(file.Close())
}

// unwrapPathError removes the temporary file's name from an error.
func unwrapPathError(err error) error {
	if pathError, ok := errors.AsType[*fs.PathError](err); ok {
		return pathError.Err
	}
	return err
}

// validateFile runs the validation command on the temporary file. In its messages, the temporary name is replaced with
// the real one.
func (h *Host) validateFile(ctx context.Context, c modules.Content, temporary string) error {
	if len(c.Validate) == 0 {
		return nil
	}
	temporary = path.Join(h.root, temporary)
	argv := lists.Map(c.Validate, func(word string) string { return strings.ReplaceAll(word, "{}", temporary) })
	command, err := h.task.adaptCommand(modules.Command{Argv: argv, User: c.ValidateUser})
	if err != nil {
		return err
	}
	_, err = h.Exec(ctx, command)
	if exit, ok := errors.AsType[*modules.ExitError](err); ok {
		for i, word := range exit.Argv {
			exit.Argv[i] = strings.ReplaceAll(word, temporary, c.Path)
		}
		exit.Stderr = strings.ReplaceAll(exit.Stderr, temporary, c.Path)
	}
	if err != nil {
		return fmt.Errorf("%s is not valid and was not written: %w", c.Path, err)
	}
	return nil
}

// writeError adds the file name to an error. If the disk is full, it also reports the free space.
func (d dirHandle) writeError(name string, need int, err error) error {
	if !errors.Is(err, unix.ENOSPC) && !errors.Is(err, unix.EDQUOT) {
		return newPathError("write", name, err)
	}
	var disk unix.Statfs_t
	if unix.Fstatfs(d.fd, &disk) == nil {
		err = fmt.Errorf("%w (%d bytes needed; %d bytes and %d inodes are free in %s)",
			err, need, int64(disk.Bavail)*disk.Bsize, disk.Ffree, d.path)
	}
	return modules.Hint(newPathError("write", name, err), "free up space on the disk of %s and run again; the old file "+
		"is untouched", d.path)
}

func removeTemp(d dirHandle, name string) error {
	if err := unix.Unlinkat(d.fd, name, 0); err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

// sync flushes the directory to disk, so that a rename survives a crash.
func (d dirHandle) sync() error {
	fd, err := unix.Openat(d.fd, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	if err := unix.Fsync(fd); err != nil && !errors.Is(err, unix.EINVAL) { // not every file system supports it
		return err
	}
	return nil
}
