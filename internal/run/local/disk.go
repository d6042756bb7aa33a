//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/host/sysinfo"
)

// withParentDir calls act with the parent directory and base name of a path, using the permissions of the host's user.
func (h *Host) withParentDir(ctx context.Context, op, name string, follow bool,
	act func(d dirHandle, base string) error) error {
	if err := checkContext(ctx); err != nil {
		return err
	}
	return h.task.runAs(func() error {
		d, base, err := h.locateTaskPath(name, follow, new(int))
		if err != nil {
			return err
		}
		defer d.close()
		if err := act(d, base); err != nil {
			return newPathError(op, name, unwrapPathError(err))
		}
		return nil
	})
}

// Inspect is like Lstat, but returns all inode fields.
func (h *Host) Inspect(ctx context.Context, name string) (inode *sysinfo.Inode, err error) {
	err = h.withParentDir(ctx, "lstat", name, false, func(d dirHandle, base string) error {
		var raw unix.Stat_t
		if err := unix.Fstatat(d.fd, base, &raw, unix.AT_SYMLINK_NOFOLLOW); err != nil {
			return err
		}
		stat, err := h.convertStat(d, base, &raw)
		if err != nil {
			return err
		}
		may := func(right uint32) bool { return unix.Faccessat(d.fd, base, right, unix.AT_EACCESS) == nil }
		inode = &sysinfo.Inode{
			Stat: *stat, Number: raw.Ino, Device: raw.Dev, DeviceType: raw.Rdev, Links: uint64(raw.Nlink),
			Blocks: raw.Blocks, BlockSize: int64(raw.Blksize), Accessed: time.Unix(raw.Atim.Unix()),
			Readable: may(unix.R_OK), Writable: may(unix.W_OK), Executable: may(unix.X_OK),
		}
		return nil
	})
	return inode, err
}

// Open opens a regular file of any size for reading. The file is also an io.ReaderAt.
func (h *Host) Open(ctx context.Context, name string) (file fs.File, err error) {
	err = h.withParentDir(ctx, "open", name, true, func(d dirHandle, base string) error {
		file, err = d.openRegular(base, unix.O_RDONLY)
		return err
	})
	return file, err
}

func (d dirHandle) openRegular(base string, flags int) (*os.File, error) {
	fd, err := unix.Openat(d.fd, base, flags|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	var stat unix.Stat_t
	if unix.Fstat(fd, &stat) != nil || stat.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil, errors.Join(errors.New("is not a regular file"), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), path.Join(d.path, base)), nil
}

// Stage writes a temporary file next to a path and returns its name. Only the user can read the file.
func (h *Host) Stage(ctx context.Context, name string, data io.Reader) (temporary string, err error) {
	err = h.withParentDir(ctx, "write", name, false, func(d dirHandle, base string) error {
		base = temporaryName(base)
		if err := d.writeTemp(base, ownership{uid: -1, gid: -1, mode: 0o600}, data); err != nil {
			return errors.Join(err, removeTemp(d, base))
		}
		temporary = path.Join(d.path, base)
		return nil
	})
	return temporary, err
}

// Overwrite writes in place to a file that cannot be replaced, such as a bind mount. It is not atomic.
func (h *Host) Overwrite(ctx context.Context, name string, data io.Reader) error {
	return h.withParentDir(ctx, "write", name, true, func(d dirHandle, base string) error {
		file, err := d.openRegular(base, unix.O_WRONLY|unix.O_TRUNC)
		if err != nil {
			return err
		}
		_, err = io.Copy(file, data)
		return errors.Join(err, file.Close())
	})
}

// Commit renames the file that Stage wrote to its final name.
func (h *Host) Commit(ctx context.Context, temporary, name string) error {
	return h.withParentDir(ctx, "write", name, false, func(d dirHandle, base string) error {
		if err := unix.Renameat(d.fd, path.Base(temporary), d.fd, base); err != nil {
			return err
		}
		if err := d.sync(); !errors.Is(err, unix.EACCES) { // the user may lack read permission on the directory
			return err
		}
		return nil
	})
}

// HardLink creates or replaces a hard link to a file.
func (h *Host) HardLink(ctx context.Context, name, target string) error {
	return h.withParentDir(ctx, "link", name, false, func(d dirHandle, base string) error {
		from, old, err := h.locateTaskPath(target, false, new(int))
		if err != nil {
			return err
		}
		defer from.close()
		temporary := temporaryName(base)
		if err := unix.Linkat(from.fd, old, d.fd, temporary, 0); err != nil {
			return err
		}
		return errors.Join(unix.Renameat(d.fd, temporary, d.fd, base), removeTemp(d, temporary))
	})
}

// Chmod sets the permission bits, even if they are 0. It does not follow a link.
func (h *Host) Chmod(ctx context.Context, name string, bits uint32) error {
	return h.withParentDir(ctx, "chmod", name, false, func(d dirHandle, base string) error {
		fd, err := unix.Openat(d.fd, base, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer func() { _ = unix.Close(fd) }()
		return unix.Chmod(fmt.Sprintf("/proc/self/fd/%d", fd), bits)
	})
}

// SetTimes sets a file's access and modification times. If both are zero, it sets them to the current time, which
// requires only write permission.
func (h *Host) SetTimes(ctx context.Context, name string, accessed, modified time.Time) error {
	return h.withParentDir(ctx, "touch", name, false, func(d dirHandle, base string) error {
		var times []unix.Timespec
		if !accessed.IsZero() || !modified.IsZero() {
			times = []unix.Timespec{unix.NsecToTimespec(accessed.UnixNano()), unix.NsecToTimespec(modified.UnixNano())}
		}
		return unix.UtimesNanoAt(d.fd, base, times, unix.AT_SYMLINK_NOFOLLOW)
	})
}

// RemoveTree removes a path recursively, without following symbolic links.
func (h *Host) RemoveTree(ctx context.Context, name string) error {
	return h.withParentDir(ctx, "remove", name, false, func(d dirHandle, base string) error {
		if base == "." || base == ".." {
			return errors.New("refusing to remove \"/\", \".\" or \"..\"")
		}
		return os.RemoveAll(fmt.Sprintf("/proc/self/fd/%d/%s", d.fd, base))
	})
}

// Umask returns the process's umask. It reads /proc, because the system call cannot read the umask without changing it.
func (h *Host) Umask() uint32 {
	mask := uint32(0o022)
	status, _ := os.ReadFile("/proc/self/status")
	if _, rest, ok := strings.Cut(string(status), "Umask:"); ok {
		_, _ = fmt.Sscanf(rest, "%o", &mask)
	}
	return mask
}
