// Package datadir checks whether a directory can hold a service's data.
package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// SystemFolder returns an error message if dir is reserved for the operating system and so cannot hold a service's
// data. Otherwise it returns "".
func SystemFolder(dir string) string {
	// System directories and their parents must belong to root: a directory's owner can replace everything in it.
	for _, system := range systemDirs() {
		if dir == system || isBelow(system, dir) {
			return fmt.Sprintf("%s contains system files: use a dedicated data directory, such as /data/NAME", dir)
		}
	}
	for _, system := range forbiddenDirs() {
		if isBelow(dir, system) {
			return fmt.Sprintf("%s is inside %s, which belongs to the system or does not survive a reboot: use a directory "+
				"under /var/lib, /srv, /data or /mnt", dir, system)
		}
	}
	return ""
}

// systemDirs returns the directories that no service may own. The same applies to their parents.
func systemDirs() []string {
	return slices.Concat(forbiddenDirs(), []string{
		"/home", "/media", "/opt",
		"/var/backups", "/var/lib/AccountsService", "/var/lib/polkit-1", "/var/local", "/var/log", "/var/mail", "/var/opt",
		"/var/spool",
	})
}

// forbiddenDirs returns the directories under which no service may store data.
func forbiddenDirs() []string {
	return []string{
		"/bin", "/boot", "/dev", "/etc", "/lib", "/lib32", "/lib64", "/libx32", "/proc", "/root", "/run", "/sbin",
		"/sys", "/tmp", "/usr", "/var/cache", "/var/lib/apt", "/var/lib/dpkg", "/var/lib/pgrun", "/var/lib/systemd",
		"/var/lock", "/var/run", "/var/tmp",
	}
}

// DataRoot reports whether a directory is in a usual location for data.
func DataRoot(dir string) bool {
	return isBelow(dir, "/var/lib") || slices.ContainsFunc([]string{"/srv", "/data", "/mnt"}, func(root string) bool {
		return dir == root || isBelow(dir, root)
	})
}

func isBelow(dir, root string) bool {
	return strings.HasPrefix(dir, strings.TrimSuffix(root, "/")+"/")
}

// SomebodyElses returns the owner of a directory that holds another user's data. It returns "" if the directory is
// missing, belongs to the service's user, or contains nothing but lost+found and the entries in the "own" argument.
func SomebodyElses(ctx context.Context, r modules.Reader, dir, service string, own ...string,
) (owner string, err error) {
	stat, err := r.Lstat(ctx, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil || stat.Owner == service || !stat.Mode.IsDir() {
		return "", err
	}
	names, err := r.ReadDir(ctx, dir)
	if err != nil {
		return "", err
	}
	for _, name := range names {
		if name != "lost+found" && !slices.Contains(own, name) {
			return stat.Owner, nil
		}
	}
	return "", nil
}

// Unmounted returns an error message if systemd expects a file system to be mounted for dir, but it is not mounted.
// Files written to dir would then end up on the wrong disk. Otherwise Unmounted returns "".
func Unmounted(ctx context.Context, r modules.Reader, dir string) (why string, err error) {
	for place := dir; place != "/"; place = path.Dir(place) {
		mount, err := loadedUnit(ctx, r, place, "mount")
		if err != nil {
			return "", err
		}
		if mount == nil || mount.ActiveState == "active" || isManualMount(mount) {
			continue
		}
		auto, err := loadedUnit(ctx, r, place, "automount")
		if err != nil {
			return "", err
		}
		if auto != nil && auto.ActiveState == "active" {
			continue // it is mounted on first use
		}
		source := cmp.Or(mount.SourcePath, mount.FragmentPath, "/etc/fstab")
		return fmt.Sprintf("the data directory %s is on %s, which is not mounted (%s is %s) although %s defines the "+
			"mount: run `systemctl start %s`. If that disk is not meant for the data, remove the mount from %s and run "+
			"`systemctl daemon-reload`",
			dir, place, mount.Name, mount.ActiveState, source, mount.Name, source), nil
	}
	return "", nil
}

// UnmountedInFstab is like [Unmounted], but reads /etc/fstab itself, because systemd sees a new line only after a
// reload.
func UnmountedInFstab(ctx context.Context, r modules.Reader, dir string) (why string, err error) {
	text, err := modules.ReadOptional(ctx, r, "/etc/fstab", modules.MaxFile)
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0][0] == '#' || !strings.HasPrefix(dir+"/", path.Clean(fields[1])+"/") {
			continue
		}
		// mountpoint follows links, as mount does
		_, err := r.Query(ctx, modules.Command{Argv: []string{"mountpoint", "-q", fields[1]}})
		var exit *modules.ExitError
		if errors.As(err, &exit) {
			return fmt.Sprintf("the file system for %s is listed in /etc/fstab but is not mounted: run `mount %s`, or remove "+
				"that line",
				dir, fields[1]), nil
		}
		if err != nil {
			return "", err
		}
	}
	return "", nil
}

// isManualMount reports whether systemd knows a mount only because it was once mounted by hand.
func isManualMount(unit *modules.Unit) bool {
	return unit.FragmentPath == "" && unit.SourcePath == "/proc/self/mountinfo"
}

// loadedUnit returns the mount or automount unit of a path, or nil if systemd has none.
func loadedUnit(ctx context.Context, r modules.Reader, place, kind string) (*modules.Unit, error) {
	unit, err := r.Unit(ctx, mountUnit(place)+"."+kind)
	if err != nil || unit.LoadState != "loaded" {
		return nil, err
	}
	return unit, nil
}

// mountUnit returns systemd's name for a path, as systemd-escape --path does.
func mountUnit(place string) string {
	var name strings.Builder
	for i, b := range []byte(strings.Trim(place, "/")) {
		switch {
		case b == '/':
			name.WriteByte('-')
		case b >= 'a' && b <= 'z', b >= 'A' && b <= 'Z', b >= '0' && b <= '9', b == ':', b == '_', b == '.' && i > 0:
			name.WriteByte(b)
		default:
			fmt.Fprintf(&name, `\x%02x`, b)
		}
	}
	return name.String()
}
