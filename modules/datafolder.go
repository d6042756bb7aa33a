package modules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// SystemFolder returns why a service must not have a folder for its data, or "".
// Folders of the system must belong to root, and so must the folders above them:
// the owner of a folder can replace everything in it.
func SystemFolder(folder string) string {
	for _, system := range systemFolders() {
		if folder == system || isBelow(system, folder) {
			return fmt.Sprintf("%s holds what belongs to the system: name a folder for the data alone, as in /data/NAME", folder)
		}
	}
	for _, system := range closedFolders() {
		if isBelow(folder, system) {
			return fmt.Sprintf("%s lies in %s, which belongs to the system or does not outlive a boot: name a folder below /var/lib, /srv, /data or /mnt", folder, system)
		}
	}
	return ""
}

// systemFolders returns the folders that no service may have. It may not have a
// folder above them either.
func systemFolders() []string {
	return slices.Concat(closedFolders(), []string{
		"/home", "/media", "/opt",
		"/var/backups", "/var/lib/AccountsService", "/var/lib/polkit-1", "/var/local", "/var/log", "/var/mail", "/var/opt", "/var/spool",
	})
}

// closedFolders returns the folders below which no service may keep data.
func closedFolders() []string {
	return []string{
		"/bin", "/boot", "/dev", "/etc", "/lib", "/lib32", "/lib64", "/libx32", "/proc", "/root", "/run", "/sbin",
		"/sys", "/tmp", "/usr", "/var/cache", "/var/lib/apt", "/var/lib/dpkg", "/var/lib/pgrun", "/var/lib/systemd",
		"/var/lock", "/var/run", "/var/tmp",
	}
}

// DataRoot reports whether a folder is, or lies below, a usual place for data.
func DataRoot(folder string) bool {
	return isBelow(folder, "/var/lib") || slices.ContainsFunc([]string{"/srv", "/data", "/mnt"}, func(root string) bool {
		return folder == root || isBelow(folder, root)
	})
}

func isBelow(folder, root string) bool {
	return strings.HasPrefix(folder, strings.TrimSuffix(root, "/")+"/")
}

// SomebodyElses returns the owner of a folder that holds data of somebody other
// than the service. It returns "" when the folder is missing, belongs to the
// service, or holds nothing but the names in own and a disk's lost+found.
func SomebodyElses(ctx context.Context, r Reader, folder, service string, own ...string) (owner string, err error) {
	stat, err := r.Lstat(ctx, folder)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil || stat.Owner == service || !stat.Mode.IsDir() {
		return "", err
	}
	names, err := r.ReadDir(ctx, folder)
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

// Unmounted returns why a folder must not be used yet, or "". It must not when it
// lies below a mount point that systemd knows, for example from /etc/fstab, and
// that is not mounted: files would land on the wrong disk, and disappear once the
// right one is mounted.
func Unmounted(ctx context.Context, r Reader, folder string) (why string, err error) {
	for place := folder; place != "/"; place = path.Dir(place) {
		waits, err := loaded(ctx, r, place, "mount")
		if err != nil {
			return "", err
		}
		if waits == nil || waits.ActiveState == "active" || seenOnly(waits) {
			continue
		}
		auto, err := loaded(ctx, r, place, "automount")
		if err != nil {
			return "", err
		}
		if auto != nil && auto.ActiveState == "active" {
			continue // it is mounted when it is used
		}
		source := cmp.Or(waits.SourcePath, waits.FragmentPath, "/etc/fstab")
		return fmt.Sprintf("the data folder %s lies on %s, which is not mounted (%s is %s), though %s says so: mount it "+
			"(`systemctl start %s`), or, where it is not meant for the data, "+
			"take the mount out of %s and run `systemctl daemon-reload`",
			folder, place, waits.Name, waits.ActiveState, source, waits.Name, source), nil
	}
	return "", nil
}

// UnmountedInFstab is like [Unmounted], but reads /etc/fstab itself: systemd knows a new line only after a reload.
func UnmountedInFstab(ctx context.Context, r Reader, folder string) (why string, err error) {
	text, err := readOptional(ctx, r, "/etc/fstab", MaxFile)
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0][0] == '#' || !strings.HasPrefix(folder+"/", path.Clean(fields[1])+"/") {
			continue
		}
		_, err := r.Query(ctx, Command{Argv: []string{"mountpoint", "-q", fields[1]}}) // it follows links, as mount does
		var exit *ExitError
		if errors.As(err, &exit) {
			return fmt.Sprintf("the disk of %s is in /etc/fstab and is not mounted: run `mount %s`, or remove that line",
				folder, fields[1]), nil
		}
		if err != nil {
			return "", err
		}
	}
	return "", nil
}

// seenOnly reports whether systemd knows a mount only because somebody once
// mounted it by hand.
func seenOnly(unit *Unit) bool {
	return unit.FragmentPath == "" && unit.SourcePath == "/proc/self/mountinfo"
}

// loaded returns the unit of a path, or nil when systemd does not know one.
func loaded(ctx context.Context, r Reader, place, kind string) (*Unit, error) {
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
