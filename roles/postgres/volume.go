package postgres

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

// Volume is a disk for the data.
type Volume struct {
	// The disk or partition, as in /dev/disk/by-id/scsi-0DO_Volume_data. Names like
	// /dev/sdb can belong to another disk after a boot.
	Device string `yaml:"device"`
	// The file system: ext4 or xfs.
	Filesystem string `yaml:"filesystem"`
}

const fstab = "/etc/fstab"

// toolsOf are the packages that make and repair a file system.
func toolsOf(filesystem string) string {
	return map[string]string{"ext4": "e2fsprogs", "xfs": "xfsprogs"}[filesystem]
}

var deviceName = regexp.MustCompile(`^/dev(/[A-Za-z0-9._:+=@-]+)+$`)

func (d *Volume) validate(v *runner.View) {
	if d == nil {
		return
	}
	switch {
	case !deviceName.MatchString(d.Device) || path.Clean(d.Device) != d.Device:
		v.Problem("volume.device", "%q is not a disk: write its path, as in /dev/disk/by-id/NAME", d.Device)
	case !strings.HasPrefix(d.Device, "/dev/disk/by-") && !strings.HasPrefix(d.Device, "/dev/mapper/"):
		v.Warning("volume.device", "%s can be another disk after a boot: write the link that leads to it below /dev/disk/by-id", d.Device)
	}
	if toolsOf(d.Filesystem) == "" {
		v.Problem("volume.filesystem", "%q is not a choice: ext4 or xfs", d.Filesystem)
	}
}

// ensureVolume has the disk of the data mounted, now and at boot.
func (r *Role) ensureVolume(ctx context.Context, t *runner.Target) error {
	if r.Volume == nil {
		return nil
	}
	return t.Ensure(ctx,
		apt.Packages{Names: []string{toolsOf(r.Volume.Filesystem)}},
		modules.Func{Name: fmt.Sprintf("%s on %s", r.Volume.Device, r.DataDir), Find: r.findVolume},
	)
}

// findVolume compares what is mounted with the section. A disk without a file system gets
// one if it is empty in every way.
func (r *Role) findVolume(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
	disk, err := inspect(ctx, reader, r.Volume.Device)
	if err != nil {
		return nil, err
	}
	mounted, err := MountedAt(ctx, reader, r.DataDir)
	if err != nil {
		return nil, err
	}
	switch mounted {
	case disk.Number:
		if disk.Filesystem != r.Volume.Filesystem { // the host would not boot
			return nil, r.refuseOther(disk)
		}
		return r.atBoot(ctx, reader, disk.UUID)
	case "":
	default:
		return nil, runner.Refuse("postgres.volume.device is %s, and another disk is mounted at %s: name that one, or move the data first (findmnt %s)",
			r.Volume.Device, r.DataDir, r.DataDir)
	}
	if err := r.mountable(ctx, reader, disk); err != nil {
		return nil, err
	}
	change := &modules.Change{Summary: "not mounted", Apply: r.mount}
	if disk.Filesystem == "" {
		change.Summary = "an empty disk: it gets " + r.Volume.Filesystem
		change.Deadline = makeDeadline + mountDeadline
		change.Apply = func(ctx context.Context, h modules.Host) error {
			if _, err := h.Exec(ctx, modules.Command{Argv: []string{"mkfs." + r.Volume.Filesystem, "-q", r.Volume.Device}, Deadline: makeDeadline}); err != nil {
				return err
			}
			return r.mount(ctx, h)
		}
	}
	return change, nil
}

// mountable refuses a disk that has something else on it, and a folder whose files the
// disk would hide.
func (r *Role) mountable(ctx context.Context, reader modules.Reader, disk device) error {
	switch {
	case disk.Filesystem == "":
		if err := disk.empty(ctx, reader, r.Volume.Device); err != nil {
			return err
		}
	case len(disk.mounts()) > 0:
		return runner.Refuse("postgres.volume.device: %s is mounted at %s: pgrun mounts it at %s only if it is free", r.Volume.Device, strings.Join(disk.mounts(), ", "), r.DataDir)
	case disk.Filesystem != r.Volume.Filesystem:
		return r.refuseOther(disk)
	}
	if err := movable(ctx, reader, r.DataDir); err != nil {
		return err
	}
	hidden, err := holds(ctx, reader, r.DataDir)
	if err == nil && hidden != "" {
		return runner.Refuse("postgres.volume: %s is there already, and the disk would hide it: move it away, or onto the disk, and run again", hidden)
	}
	return err
}

func (r *Role) refuseOther(disk device) error {
	return runner.Refuse("postgres.volume: %s has %s, and not %s. pgrun makes a file system only on an empty disk: name another, or correct volume.filesystem",
		r.Volume.Device, disk.Filesystem, r.Volume.Filesystem)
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
			return runner.Refuse("postgres.volume: others than root can change %s (owner %s, mode %#o), and so where the disk is mounted: write a data_dir in a folder of root's", above, stat.Owner, stat.Mode.Perm())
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
		return device{}, errors.Join(err, runner.Refuse("postgres.volume.device: there is no %s: attach the disk, or correct its name (`ls -l /dev/disk/by-id`)", name))
	}
	result, err := r.Query(ctx, modules.Command{Argv: []string{"lsblk", "--json", "--output", "MAJ:MIN,MOUNTPOINTS", name}})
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
	return runner.Refuse("postgres.volume: %s has no file system and is not empty: %s. pgrun overwrites nothing: name another disk, or, if nothing on this one is needed, clear it yourself (`wipefs --all`, and zeros over its first and last MiB)", name, why)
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
func (r *Role) mount(ctx context.Context, h modules.Host) error {
	if err := modules.MakeMissingDir(ctx, h, r.DataDir); err != nil {
		return err
	}
	argv := []string{"mount", "--types", r.Volume.Filesystem, "--options", mountOptions, r.Volume.Device, r.DataDir}
	if _, err := h.Exec(ctx, modules.Command{Argv: argv, Deadline: mountDeadline}); err != nil {
		return err
	}
	disk, err := inspect(ctx, h, r.Volume.Device)
	if err != nil {
		return err
	}
	change, err := r.atBoot(ctx, h, disk.UUID)
	if err != nil || change == nil {
		return err
	}
	return change.Apply(ctx, h)
}

// atBoot is the change that has the disk mounted at boot. If an administrator's line names
// the disk in another way, it stays. The line has no nofail: if the disk is missing, the host
// does not boot, so no service takes the empty folder for the data.
func (r *Role) atBoot(ctx context.Context, reader modules.Reader, uuid string) (*modules.Change, error) {
	text, err := reader.ReadFile(ctx, fstab, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) > 1 && fields[1] == r.DataDir && (fields[0] == "UUID="+uuid || !strings.HasPrefix(fields[0], "UUID=") && fields[0][0] != '#') {
			return nil, nil
		}
	}
	change, err := modules.LineInFile{
		Path: fstab, Line: fmt.Sprintf("UUID=%s %s %s %s 0 2", uuid, r.DataDir, r.Volume.Filesystem, mountOptions),
		Regexp: `^UUID=\S+\s+` + regexp.QuoteMeta(r.DataDir) + `\s`, Attributes: modules.Root(0o644),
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
