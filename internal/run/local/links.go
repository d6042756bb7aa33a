//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/modules"
)

// locateTaskPath opens the parent directory of a task's path and returns it with the base name. It follows symbolic
// links as the kernel does, but follows a link in the last component only if follow is set. *links counts the links
// followed.
func (h *Host) locateTaskPath(name string, follow bool, links *int) (dirHandle, string, error) {
	if name == "" {
		return dirHandle{}, "", errors.New("the path is empty")
	}
	if !path.IsAbs(name) {
		here, err := os.Getwd()
		if err != nil {
			return dirHandle{}, "", err
		}
		name = here + "/" + name
	}
	above, base := path.Split(strings.TrimRight(name, "/"))
	if base == "" {
		d, err := h.walkPath("/", 0)
		return d, ".", err
	}
	d, err := h.openTaskDir(above, links)
	if err != nil || !follow {
		return d, base, err
	}
	target, owner := d.readLink(base)
	if target == "" {
		return d, base, nil
	}
	d.close()
	if !path.IsAbs(target) {
		target = d.path + "/" + target
	}
	return h.followTaskLink(path.Join(d.path, base), target, owner, links)
}

// openTaskDir opens a directory for a task.
func (h *Host) openTaskDir(name string, links *int) (dirHandle, error) {
	d, base, err := h.locateTaskPath(name, true, links)
	if err != nil {
		return dirHandle{}, err
	}
	defer d.close()
	next, err := d.openChild(base)
	if err != nil {
		return dirHandle{}, newPathError("open", path.Join(d.path, base), err)
	}
	return next, nil
}

// readLink returns the target and owner of a link. It reads both from one descriptor to avoid a race. The target is ""
// if base is not a link.
func (d dirHandle) readLink(base string) (target string, owner uint32) {
	fd, err := unix.Openat(d.fd, base, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", 0
	}
	defer func() { _ = unix.Close(fd) }()
	var stat unix.Stat_t
	if unix.Fstat(fd, &stat) == nil {
		target, _ = readlinkAt(fd, "")
	}
	return target, stat.Uid
}

// followTaskLink returns the parent directory and base name of a symbolic link's target. When acting as root, it
// refuses a link that leads from one non-root user to another user's files.
func (h *Host) followTaskLink(link, target string, owner uint32, links *int) (dirHandle, string, error) {
	if *links++; *links > maxLinks {
		return dirHandle{}, "", newPathError("open", link, unix.ELOOP)
	}
	d, base, err := h.locateTaskPath(target, true, links)
	if err != nil || owner == 0 || h.task == nil || h.task.UID != 0 {
		return d, base, err
	}
	var stat unix.Stat_t
	if unix.Fstatat(d.fd, base, &stat, unix.AT_SYMLINK_NOFOLLOW) != nil {
		_ = unix.Fstat(d.fd, &stat) // for a new file, use the directory's owner; if Fstat fails, assume root
	}
	if stat.Uid == owner {
		return d, base, nil
	}
	d.close()
	err = fmt.Errorf("%s is a symbolic link owned by %s, but its target %s is owned by %s: root does not follow it",
		link, h.accounts.userName(owner), path.Join(d.path, base), h.accounts.userName(stat.Uid))
	return dirHandle{}, "", modules.Hint(err, "use the path of its target, or make root the owner of the link (chown -h)")
}

// Resolve returns a path with all symbolic links resolved. Its last components need not exist.
func (h *Host) Resolve(ctx context.Context, name string) (string, error) {
	var found string
	err := h.withParentDir(ctx, "open", name, true, func(d dirHandle, base string) error {
		found = path.Join(d.path, base)
		return nil
	})
	if above := path.Dir(path.Clean(name)); errors.Is(err, fs.ErrNotExist) && above != name {
		found, err = h.Resolve(ctx, above)
		found = path.Join(found, path.Base(name))
	}
	return found, err
}
