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

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// Volume is a disk, its file system, and the folder at which it is mounted.
type Volume struct{ Device, Filesystem, At string }

// EnsureVolume has the disk of the data mounted, now and at boot.
func (l Layout) EnsureVolume(ctx context.Context, t *runner.Target) error {
	if l.Volume == nil {
		return nil
	}
	return t.Ensure(ctx,
		apt.Packages{Names: []string{ToolsOf(l.Volume.Filesystem)}},
		modules.Func{Name: l.Volume.Device + " on " + l.Volume.At, Find: l.Volume.find},
	)
}

// ToolsOf are the packages that make and repair a file system.
func ToolsOf(filesystem string) string {
	return map[string]string{"ext4": "e2fsprogs", "xfs": "xfsprogs"}[filesystem]
}

// find compares what is mounted with the section. A disk without a file system gets
// one if it is empty in every way.
func (v *Volume) find(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
	disk, err := inspect(ctx, reader, v.Device)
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
			return nil, v.refuseOther(disk)
		}
		return v.atBoot(ctx, reader, disk.UUID)
	case "":
	default:
		return nil, runner.Refusing("postgres.volume.device is %s, and another disk is mounted at %s", v.Device, v.At).
			Next("name that one (findmnt %s)", v.At).Next("or move the data first")
	}
	if err := v.mountable(ctx, reader, disk); err != nil {
		return nil, err
	}
	change := &modules.Change{Summary: "not mounted", Apply: v.mount}
	if disk.Filesystem == "" {
		change.Summary = "an empty disk: it gets " + v.Filesystem
		change.Deadline = makeDeadline + mountDeadline
		change.Apply = func(ctx context.Context, h modules.Host) error {
			argv := []string{"mkfs." + v.Filesystem, "-q", v.Device}
			if _, err := h.Exec(ctx, modules.Command{Argv: argv, Deadline: makeDeadline}); err != nil {
				return err
			}
			return v.mount(ctx, h)
		}
	}
	return change, nil
}

// mountable refuses a disk that has something else on it, and a folder whose files the
// disk would hide.
func (v *Volume) mountable(ctx context.Context, reader modules.Reader, disk device) error {
	switch {
	case disk.Filesystem == "":
		if err := disk.empty(ctx, reader, v.Device); err != nil {
			return err
		}
	case len(disk.mounts()) > 0:
		return runner.Refusing("postgres.volume.device: %s is mounted at %s", v.Device, strings.Join(disk.mounts(), ", ")).
			Because("pgrun mounts it at %s only if it is free", v.At)
	case disk.Filesystem != v.Filesystem:
		return v.refuseOther(disk)
	}
	if err := movable(ctx, reader, v.At); err != nil {
		return err
	}
	hidden, err := holds(ctx, reader, v.At)
	if err == nil && hidden != "" {
		return runner.Refusing("postgres.volume: %s is there already, and the disk would hide it", hidden).
			Next("move it away, or onto the disk, and run again")
	}
	return err
}

func (v *Volume) refuseOther(disk device) error {
	return runner.Refusing("postgres.volume: %s has %s, and not %s", v.Device, disk.Filesystem, v.Filesystem).
		Because("pgrun makes a file system only on an empty disk").
		Next("name another").Next("or correct volume.filesystem")
}

// movable refuses a folder that others than root could replace by a link: the disk would be
// mounted where that leads, such as over /etc.
func movable(ctx context.Context, reader modules.Reader, folder string) error {
	for above := path.Dir(folder); above != "/"; above = path.Dir(above) {
		stat, err := modules.Lookup(ctx, reader, above)
		if err != nil {
			return err
		}
		if stat != nil && (stat.UID != 0 || stat.Mode.IsDir() && stat.Mode.Perm()&0o022 != 0) {
			return runner.Refusing("postgres.volume: others than root can change %s (owner %s, mode %#o), "+
				"and so where the disk is mounted", above, stat.Owner, stat.Mode.Perm()).
				Next("write a data_dir in a folder of root's")
		}
	}
	return nil
}

// holds returns something that is in a folder, besides hidden files and empty folders.
func holds(ctx context.Context, r modules.Reader, folder string) (string, error) {
	stat, err := modules.Lookup(ctx, r, folder)
	if err != nil || stat == nil {
		return "", err
	}
	if !stat.Mode.IsDir() {
		return folder, nil
	}
	names, err := r.ReadDir(ctx, folder)
	if err != nil {
		return "", err
	}
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, ".") }) {
		if found, err := holds(ctx, r, path.Join(folder, name)); err != nil || found != "" {
			return found, err
		}
	}
	return "", nil
}

const (
	fstab         = "/etc/fstab"
	makeDeadline  = 10 * time.Minute
	mountDeadline = time.Minute
	// A database needs no programs that run as their owner, and no devices.
	mountOptions = "noatime,nosuid,nodev"
)

// device is a disk as lsblk and blkid describe it.
type device struct {
	Number   string            `json:"maj:min"`
	Mounts   []string          `json:"mountpoints"` // null for what is not mounted
	Children []json.RawMessage `json:"children"`    // partitions, and what is made of the disk

	Filesystem, UUID string `json:"-"`
	signature        string // what blkid found, if that is no file system
}

func (d device) mounts() []string {
	return slices.DeleteFunc(slices.Clone(d.Mounts), func(place string) bool { return place == "" })
}

// inspect reads the disk itself: udev may not have seen it yet.
func inspect(ctx context.Context, r modules.Reader, name string) (device, error) {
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
	if exit := (*modules.ExitError)(nil); errors.As(err, &exit) && exit.Code == 2 { // nothing that it knows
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

// empty refuses a disk that has, or may have, anything on it: pgrun makes a file system only
// where there is certainly nothing to lose.
func (d device) empty(ctx context.Context, r modules.Reader, name string) error {
	why := ""
	switch {
	case len(d.Children) > 0:
		why = "it has partitions, or is part of something"
	case len(d.mounts()) > 0:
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
	return runner.Refusing("postgres.volume: %s has no file system and is not empty: %s", name, why).
		Because("pgrun overwrites nothing").Next("name another disk").
		Next("or, if nothing on this one is needed, clear it yourself " +
			"(`wipefs --all`, and zeros over its first and last MiB)")
}

// MountedAt returns the number of the device that is mounted at a folder, "" for none.
func MountedAt(ctx context.Context, r modules.Reader, folder string) (string, error) {
	text, err := r.ReadFile(ctx, "/proc/self/mountinfo", 4<<20)
	if err != nil {
		return "", err
	}
	number := ""
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 4 && fields[4] == folder {
			number = fields[2] // the last one hides those before it
		}
	}
	return number, nil
}

// mount mounts the disk, and then writes it to fstab. In the other order, a run that is cut
// short between the two would leave a disk in fstab that is not mounted, and the next run
// refuses that.
func (v *Volume) mount(ctx context.Context, h modules.Host) error {
	if err := modules.MakeMissingDir(ctx, h, v.At); err != nil {
		return err
	}
	argv := []string{"mount", "--types", v.Filesystem, "--options", mountOptions, v.Device, v.At}
	if _, err := h.Exec(ctx, modules.Command{Argv: argv, Deadline: mountDeadline}); err != nil {
		return err
	}
	disk, err := inspect(ctx, h, v.Device)
	if err != nil {
		return err
	}
	change, err := v.atBoot(ctx, h, disk.UUID)
	if err != nil || change == nil {
		return err
	}
	return change.Apply(ctx, h)
}

// atBoot is the change that has the disk mounted at boot. If an administrator's line names
// the disk in another way, it stays. The line has no nofail: if the disk is missing, the host
// does not boot, so no service takes the empty folder for the data.
func (v *Volume) atBoot(ctx context.Context, reader modules.Reader, uuid string) (*modules.Change, error) {
	text, err := reader.ReadFile(ctx, fstab, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) > 1 && fields[1] == v.At &&
			(fields[0] == "UUID="+uuid || !strings.HasPrefix(fields[0], "UUID=") && fields[0][0] != '#') {
			return nil, nil
		}
	}
	change, err := modules.LineInFile{
		Path: fstab, Line: fmt.Sprintf("UUID=%s %s %s %s 0 2", uuid, v.At, v.Filesystem, mountOptions),
		Regexp: `^UUID=\S+\s+` + regexp.QuoteMeta(v.At) + `\s`, Attributes: modules.Root(0o644),
	}.Check(ctx, reader)
	if err != nil || change == nil {
		return nil, err
	}
	write := change.Apply
	change.Summary = "not mounted at boot"
	change.Apply = func(ctx context.Context, h modules.Host) error {
		if err := write(ctx, h); err != nil {
			return err
		}
		return h.Job(ctx, "", "daemon-reload")
	}
	return change, nil
}
