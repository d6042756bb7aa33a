//go:build linux

package local

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"
)

// maxLinks is the number of symbolic links that a path may have, as in Linux.
const maxLinks = 40

// dirHandle is an open directory. It was reached without following any symbolic link that another user could have
// created.
type dirHandle struct {
	fd   int // O_PATH
	path string
	safe bool // only root and the user of this process can create files in it
}

func (d dirHandle) close() { _ = unix.Close(d.fd) }

// openDir opens a directory, one path component at a time.
func (h *Host) openDir(name string) (dirHandle, error) {
	if h.task != nil {
		return h.openTaskDir(name, new(int))
	}
	return h.walkPath(name, 0)
}

func (h *Host) walkPath(name string, links int) (dirHandle, error) {
	if !path.IsAbs(name) || strings.ContainsRune(name, 0) {
		return dirHandle{}, newPathError("open", name, errors.New("is not an absolute path"))
	}
	if links > maxLinks {
		return dirHandle{}, newPathError("open", name, unix.ELOOP)
	}
	fd, err := unix.Open(h.root, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return dirHandle{}, newPathError("open", h.root, err)
	}
	d := dirHandle{fd: fd, path: "/", safe: true}
	parts := strings.FieldsFunc(path.Clean(name), func(r rune) bool { return r == '/' })
	for i, part := range parts {
		next, err := d.openChild(part)
		if errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
			target, linkErr := d.safeLinkTarget(part)
			d.close()
			if linkErr != nil {
				return dirHandle{}, linkErr
			}
			return h.walkPath(path.Join(append([]string{target}, parts[i+1:]...)...), links+1)
		}
		d.close()
		if err != nil {
			return dirHandle{}, newPathError("open", path.Join(d.path, part), err)
		}
		d = next
	}
	return d, nil
}

func (d dirHandle) openChild(part string) (dirHandle, error) {
	fd, err := unix.Openat(d.fd, part, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return dirHandle{}, err
	}
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		_ = unix.Close(fd)
		return dirHandle{}, err
	}
	ours := stat.Uid == 0 || int(stat.Uid) == os.Geteuid()
	return dirHandle{
		fd: fd, path: path.Join(d.path, part),
		safe: d.safe && ours && stat.Mode&0o022 == 0,
	}, nil
}

// safeLinkTarget returns the target of a link in the directory, if it is safe to follow.
func (d dirHandle) safeLinkTarget(part string) (string, error) {
	name := path.Join(d.path, part)
	target, err := readlinkAt(d.fd, part)
	if errors.Is(err, unix.EINVAL) {
		return "", newPathError("open", name, unix.ENOTDIR)
	}
	if err != nil {
		return "", newPathError("open", name, err)
	}
	if !d.safe {
		return "", newPathError("open", name, fmt.Errorf("is a symbolic link to %s in a directory that other users can "+
			"write to: refusing to follow it", target))
	}
	if !path.IsAbs(target) {
		target = path.Join(d.path, target)
	}
	return target, nil
}

// openParent opens the parent directory of a path and returns it with the base name.
func (h *Host) openParent(name string) (dirHandle, string, error) {
	if h.task != nil {
		return h.locateTaskPath(name, false, new(int))
	}
	name = path.Clean(name)
	if name == "/" {
		d, err := h.openDir("/")
		return d, ".", err
	}
	d, err := h.openDir(path.Dir(name))
	return d, path.Base(name), err
}

func readlinkAt(fd int, name string) (string, error) {
	buffer := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(fd, name, buffer)
	if err != nil {
		return "", err
	}
	return string(buffer[:n]), nil
}

func newPathError(op, name string, err error) error {
	return &fs.PathError{Op: op, Path: name, Err: err}
}
