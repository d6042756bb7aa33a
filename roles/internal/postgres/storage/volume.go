package storage

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/host/mounts"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// Volume is a disk, its file system and its mount point.
type Volume struct{ Device, Filesystem, At string }

// EnsureVolume mounts the data disk, now and at boot.
func (l Layout) EnsureVolume(ctx context.Context, t *runner.Target) error {
	if l.Volume == nil {
		return nil
	}
	return t.Ensure(ctx,
		apt.Packages{Names: []string{ToolsOf(l.Volume.Filesystem)}},
		modules.Func{Name: l.Volume.Device + " on " + l.Volume.At, Find: l.Volume.findChange},
	)
}

// ToolsOf returns the package with the tools to create and repair a file system.
func ToolsOf(filesystem string) string {
	return map[string]string{"ext4": "e2fsprogs", "xfs": "xfsprogs"}[filesystem]
}

// findChange returns the change that mounts the disk named in postgres.volume. The change formats the disk only if it
// is completely empty.
func (v *Volume) findChange(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
	disk, err := probeDevice(ctx, reader, v.Device)
	if err != nil {
		return nil, err
	}
	mounted, err := MountedAt(ctx, reader, v.At)
	if err != nil {
		return nil, err
	}
	switch mounted {
	case disk.Number:
		if disk.Filesystem != v.Filesystem { // the host would not boot
			return nil, v.refuseOtherFilesystem(disk)
		}
		return v.fstabChange(ctx, reader, disk.UUID)
	case "":
	default:
		return nil, runner.Refusing("postgres.volume.device is %s, but another disk is mounted at %s", v.Device, v.At).
			Next("set postgres.volume.device to the mounted disk (see `findmnt %s`)", v.At).
			Next("or first move the data to the new disk and unmount the old one")
	}
	if err := v.checkMountable(ctx, reader, disk); err != nil {
		return nil, err
	}
	change := &modules.Change{
		Label:   modules.Verb("mount").Of(v.Device + " at " + v.At),
		Summary: "not mounted", Apply: v.mountAndPersist,
	}
	if disk.Filesystem == "" {
		change.Summary = "empty disk, to be formatted with " + v.Filesystem
		change.Label = modules.VerbCreate.Of(v.Filesystem + " file system on " + v.Device + ", mounted at " + v.At)
		change.Deadline = makeDeadline + mountDeadline
		change.Apply = func(ctx context.Context, h modules.Host) error {
			argv := []string{"mkfs." + v.Filesystem, "-q", v.Device}
			if _, err := h.Exec(ctx, modules.Command{Argv: argv, Deadline: makeDeadline}); err != nil {
				return err
			}
			return v.mountAndPersist(ctx, h)
		}
	}
	return change, nil
}

// checkMountable refuses a disk that holds something else, and a mount point whose files the disk would hide.
func (v *Volume) checkMountable(ctx context.Context, reader modules.Reader, disk device) error {
	switch {
	case disk.Filesystem == "":
		if err := disk.refuseNonEmpty(ctx, reader, v.Device); err != nil {
			return err
		}
	case len(disk.mountPoints()) > 0:
		return runner.Refusing("postgres.volume.device: %s is mounted at %s", v.Device, strings.Join(disk.mountPoints(),
			", ")).
			Because("pgrun mounts the disk at %s only if it is not mounted elsewhere", v.At)
	case disk.Filesystem != v.Filesystem:
		return v.refuseOtherFilesystem(disk)
	}
	if err := refuseUnsafeParents(ctx, reader, v.At); err != nil {
		return err
	}
	hidden, err := findAnyFile(ctx, reader, v.At)
	if err == nil && hidden != "" {
		return runner.Refusing("postgres.volume: %s already exists, and mounting the disk would hide it", hidden).
			Next("move it away, or onto the disk, and run again")
	}
	return err
}

func (v *Volume) refuseOtherFilesystem(disk device) error {
	return runner.Refusing("postgres.volume: %s has the file system %s, not %s", v.Device, disk.Filesystem, v.Filesystem).
		Because("pgrun creates a file system only on an empty disk").
		Next("choose another disk").Next("or correct volume.filesystem")
}

// refuseUnsafeParents refuses a mount point that a non-root user could replace with a link. The disk would then be
// mounted at the link's target, such as /etc.
func refuseUnsafeParents(ctx context.Context, reader modules.Reader, dir string) error {
	for parent := path.Dir(dir); parent != "/"; parent = path.Dir(parent) {
		stat, err := modules.Lookup(ctx, reader, parent)
		if err != nil {
			return err
		}
		if stat != nil && (stat.UID != 0 || stat.Mode.IsDir() && stat.Mode.Perm()&0o022 != 0) {
			return runner.Refusing("users other than root can change %s (owner %s, mode %#o)",
				parent, stat.Owner, stat.Mode.Perm()).
				Because("they could redirect the mount of postgres.volume").
				Next("set data_dir to a path under a directory owned by root")
		}
	}
	return nil
}

// findAnyFile returns a file under a directory, ignoring hidden files and empty directories.
func findAnyFile(ctx context.Context, r modules.Reader, dir string) (string, error) {
	stat, err := modules.Lookup(ctx, r, dir)
	if err != nil || stat == nil {
		return "", err
	}
	if !stat.Mode.IsDir() {
		return dir, nil
	}
	names, err := r.ReadDir(ctx, dir)
	if err != nil {
		return "", err
	}
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, ".") }) {
		if found, err := findAnyFile(ctx, r, path.Join(dir, name)); err != nil || found != "" {
			return found, err
		}
	}
	return "", nil
}

const (
	fstab         = "/etc/fstab"
	makeDeadline  = 10 * time.Minute
	mountDeadline = time.Minute
	// A database needs no setuid programs and no device files.
	mountOptions = "noatime,nosuid,nodev"
)

// device is a disk as lsblk and blkid describe it.
type device struct {
	Number   string            `json:"maj:min"`
	Mounts   []string          `json:"mountpoints"` // null if not mounted
	Children []json.RawMessage `json:"children"`    // partitions and devices built on the disk

	Filesystem, UUID string `json:"-"`
	signature        string // what blkid found, if it is not a file system
}

func (d device) mountPoints() []string {
	return slices.DeleteFunc(slices.Clone(d.Mounts), func(place string) bool { return place == "" })
}

// probeDevice reads the disk directly, since udev may not have seen it yet.
func probeDevice(ctx context.Context, r modules.Reader, name string) (device, error) {
	if stat, err := modules.Lookup(ctx, r, name); err != nil || stat == nil {
		return device{}, errors.Join(err, runner.Refusing("postgres.volume.device: there is no %s", name).
			Next("attach the disk").Next("or correct its name (`ls -l /dev/disk/by-id`)"))
	}
	argv := []string{"lsblk", "--json", "--output", "MAJ:MIN,MOUNTPOINTS", name}
	result, err := r.Query(ctx, modules.Command{Argv: argv})
	if err != nil {
		return device{}, err
	}
	var list struct {
		Devices []device `json:"blockdevices"`
	}
	if err := json.Unmarshal(result.Stdout, &list); err != nil || len(list.Devices) != 1 {
		return device{}, fmt.Errorf("lsblk printed %q for %s", result.Stdout, name)
	}
	d := list.Devices[0]
	result, err = r.Query(ctx, modules.Command{Argv: []string{"blkid", "--probe", "--output", "export", name}})
	if exit := (*modules.ExitError)(nil); errors.As(err, &exit) && exit.Code == 2 { // no known signature
		return d, nil
	}
	if err != nil {
		return device{}, err
	}
	d.signature = strings.Join(strings.Fields(string(result.Stdout)), " ")
	fields := map[string]string{}
	for line := range strings.Lines(string(result.Stdout)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		fields[key] = value
	}
	if fields["USAGE"] == "filesystem" {
		d.Filesystem, d.UUID = fields["TYPE"], fields["UUID"]
	}
	return d, nil
}

// refuseNonEmpty refuses a disk that has, or may have, anything on it. pgrun creates a file system only if there is
// certainly nothing to lose.
func (d device) refuseNonEmpty(ctx context.Context, r modules.Reader, name string) error {
	why := ""
	switch {
	case len(d.Children) > 0:
		why = "it has partitions, or is part of another device"
	case len(d.mountPoints()) > 0:
		why = "it is in use"
	case d.signature != "":
		why = "blkid finds " + d.signature
	}
	for _, end := range []string{"head", "tail"} {
		if why != "" {
			break
		}
		result, err := r.Query(ctx, modules.Command{Argv: []string{end, "-c", "1048576", name}})
		if err != nil {
			return err
		}
		if len(result.Stdout) != 1<<20 || len(bytes.Trim(result.Stdout, "\x00")) > 0 {
			why = "there is data at its " + map[string]string{"head": "beginning", "tail": "end"}[end]
		}
	}
	if why == "" {
		return nil
	}
	return runner.Refusing("%s has no file system but is not empty", name).
		Because("%s. Formatting the disk could destroy data", why).Next("choose another disk for postgres.volume").
		Next("or, if nothing on this disk is needed, clear it with `wipefs --all`, and zero its first and last MiB")
}

// MountedAt returns the number of the device that is mounted at a directory, or "".
func MountedAt(ctx context.Context, r modules.Reader, dir string) (string, error) {
	table, err := mounts.Read(ctx, r)
	return table[dir].Device, err
}

// mountAndPersist mounts the disk and then adds it to fstab. In the opposite order, an interrupted run could leave the
// disk in fstab but unmounted, and the next run would refuse to continue.
func (v *Volume) mountAndPersist(ctx context.Context, h modules.Host) error {
	if err := modules.MakeMissingDir(ctx, h, v.At); err != nil {
		return err
	}
	argv := []string{"mount", "--types", v.Filesystem, "--options", mountOptions, v.Device, v.At}
	if _, err := h.Exec(ctx, modules.Command{Argv: argv, Deadline: mountDeadline}); err != nil {
		return err
	}
	disk, err := probeDevice(ctx, h, v.Device)
	if err != nil {
		return err
	}
	change, err := v.fstabChange(ctx, h, disk.UUID)
	if err != nil || change == nil {
		return err
	}
	return change.Apply(ctx, h)
}

// fstabChange returns the change that adds the data disk to /etc/fstab, or nil if it is already listed.
func (v *Volume) fstabChange(ctx context.Context, reader modules.Reader, uuid string) (*modules.Change, error) {
	text, err := reader.ReadFile(ctx, fstab, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		// An administrator's line that names the disk in another way than by UUID is kept too.
		if len(fields) > 1 && fields[1] == v.At &&
			(fields[0] == "UUID="+uuid || !strings.HasPrefix(fields[0], "UUID=") && fields[0][0] != '#') {
			return nil, nil
		}
	}
	// The line omits nofail on purpose. If the host booted without the disk, a service could mistake the empty mount point
	// for the data.
	change, err := modules.LineInFile{
		Path: fstab, Line: fmt.Sprintf("UUID=%s %s %s %s 0 2", uuid, v.At, v.Filesystem, mountOptions),
		Regexp: `^UUID=\S+\s+` + regexp.QuoteMeta(v.At) + `\s`, Attributes: modules.Root(0o644),
	}.Check(ctx, reader)
	if err != nil || change == nil {
		return nil, err
	}
	write := change.Apply
	change.Summary = "not mounted at boot"
	change.Label = modules.Verb("add").Of(v.At + " to " + fstab)
	change.Apply = func(ctx context.Context, h modules.Host) error {
		if err := write(ctx, h); err != nil {
			return err
		}
		return h.Job(ctx, "", "daemon-reload")
	}
	return change, nil
}
