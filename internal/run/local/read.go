//go:build linux

package local

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/modules"
)

// defaultMax is the largest file that ReadFile returns by default.
const defaultMax = 1 << 20

// Lstat implements modules.Reader.
func (h *Host) Lstat(ctx context.Context, name string) (*modules.Stat, error) {
	if err := checkContext(ctx); err != nil {
		return nil, err
	}
	d, base, err := h.openParent(name)
	if err != nil {
		return nil, err
	}
	defer d.close()
	var raw unix.Stat_t
	if err := unix.Fstatat(d.fd, base, &raw, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return nil, newPathError("lstat", name, err)
	}
	return h.convertStat(d, base, &raw)
}

func (h *Host) convertStat(d dirHandle, base string, raw *unix.Stat_t) (*modules.Stat, error) {
	stat := &modules.Stat{
		Mode: fileMode(raw.Mode), Owner: h.accounts.userName(raw.Uid), Group: h.accounts.groupName(raw.Gid),
		UID: int(raw.Uid), GID: int(raw.Gid), Size: raw.Size, ModTime: time.Unix(raw.Mtim.Unix()), Changed: time.Unix(raw.Ctim.Unix()),
	}
	if stat.Mode&fs.ModeSymlink != 0 {
		var err error
		if stat.Target, err = readlinkAt(d.fd, base); err != nil {
			return nil, newPathError("readlink", path.Join(d.path, base), err)
		}
	}
	return stat, nil
}

func fileMode(bits uint32) fs.FileMode {
	mode := fs.FileMode(bits & 0o777)
	for flag, bit := range map[fs.FileMode]uint32{
		fs.ModeSetuid: unix.S_ISUID, fs.ModeSetgid: unix.S_ISGID, fs.ModeSticky: unix.S_ISVTX,
	} {
		if bits&bit != 0 {
			mode |= flag
		}
	}
	switch bits & unix.S_IFMT {
	case unix.S_IFDIR:
		mode |= fs.ModeDir
	case unix.S_IFLNK:
		mode |= fs.ModeSymlink
	case unix.S_IFIFO:
		mode |= fs.ModeNamedPipe
	case unix.S_IFSOCK:
		mode |= fs.ModeSocket
	case unix.S_IFBLK:
		mode |= fs.ModeDevice
	case unix.S_IFCHR:
		mode |= fs.ModeDevice | fs.ModeCharDevice
	}
	return mode
}

// ReadFile implements modules.Reader. It refuses to follow a symbolic link in a directory that other users can write
// to.
func (h *Host) ReadFile(ctx context.Context, name string, limit int64) ([]byte, error) {
	if err := checkContext(ctx); err != nil {
		return nil, err
	}
	limit = cmp.Or(limit, defaultMax)
	file, err := h.openFile(name, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		return nil, newPathError("read", name, unix.EISDIR)
	}
	if !info.Mode().IsRegular() {
		return nil, newPathError("read", name, fmt.Errorf("is not a regular file (%s)", info.Mode()))
	}
	data := bytes.NewBuffer(make([]byte, 0, max(0, min(info.Size(), limit))+bytes.MinRead))
	if _, err := data.ReadFrom(io.LimitReader(file, limit+1)); err != nil {
		return nil, newPathError("read", name, errors.Unwrap(err))
	}
	if int64(data.Len()) > limit {
		return nil, newPathError("read", name, fmt.Errorf("is larger than %d bytes", limit))
	}
	return data.Bytes(), nil
}

func (h *Host) openFile(name string, links int) (*os.File, error) {
	if links > maxLinks {
		return nil, newPathError("open", name, unix.ELOOP)
	}
	place := h.openParent
	if h.task != nil {
		place = func(name string) (dirHandle, string, error) { return h.locateTaskPath(name, true, &links) }
	}
	d, base, err := place(name)
	if err != nil {
		return nil, err
	}
	defer d.close()
	// O_NONBLOCK: opening a pipe without a writer would block.
	fd, err := unix.Openat(d.fd, base, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ELOOP) && h.task == nil {
		target, err := d.safeLinkTarget(base)
		if err != nil {
			return nil, err
		}
		return h.openFile(target, links+1)
	}
	if err != nil {
		return nil, newPathError("open", name, err)
	}
	return os.NewFile(uintptr(fd), path.Join(d.path, base)), nil
}

// ReadDir implements modules.Reader.
func (h *Host) ReadDir(ctx context.Context, name string) ([]string, error) {
	if err := checkContext(ctx); err != nil {
		return nil, err
	}
	d, err := h.openDir(name)
	if err != nil {
		return nil, err
	}
	defer d.close()
	names, err := d.listNames()
	if err != nil {
		return nil, newPathError("readdir", name, err)
	}
	return names, nil
}

// listNames returns the sorted names in the directory.
func (d dirHandle) listNames() ([]string, error) {
	fd, err := unix.Openat(d.fd, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fd), d.path)
	defer file.Close()
	names, err := file.Readdirnames(-1)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	slices.Sort(names)
	return names, nil
}
