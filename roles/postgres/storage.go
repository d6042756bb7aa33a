package postgres

import (
	"context"
	"path"
	"regexp"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres/internal/storage"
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
	if storage.ToolsOf(d.Filesystem) == "" {
		v.Problem("volume.filesystem", "%q is not a choice: ext4 or xfs", d.Filesystem)
	}
}

// walPlace is where the WAL of the data in a folder lies or will lie.
func (r *Role) walPlace(data string) string {
	if r.WALDir == "" {
		return data + "/pg_wal"
	}
	return path.Join(r.WALDir, path.Base(path.Dir(data)), path.Base(data))
}

// Locations returns the folders of the section's tablespaces.
func (r *Role) Locations() []string {
	var list []string
	for _, s := range r.Tablespaces {
		list = append(list, s.Location)
	}
	return list
}

func (r *Role) validateStorage(v *runner.View) {
	paths := r.wanted(v).Paths
	switch {
	case r.WALDir == "":
	case storage.Unfit(r.WALDir) != "":
		v.Problem("wal_dir", "%s", storage.Unfit(r.WALDir))
	case storage.Overlap(path.Dir(paths.WAL), path.Dir(paths.Data)):
		v.Problem("wal_dir", "the WAL would be in %s and the data in %s: name a folder on the WAL's own disk, "+
			"or leave wal_dir out to keep the WAL with the data", paths.WAL, paths.Data)
	}
	r.validateTablespaces(v, paths)
}

// layout is where the section puts the cluster on a host.
func (r *Role) layout(paths Paths) storage.Layout {
	l := storage.Layout{Root: r.DataDir, Data: paths.Data, WAL: paths.WAL, Locations: r.Locations()}
	if r.Volume != nil {
		l.Volume = &storage.Volume{Device: r.Volume.Device, Filesystem: r.Volume.Filesystem, At: r.DataDir}
	}
	return l
}

// HoldsData says whether there is a database cluster in a folder.
func HoldsData(ctx context.Context, r modules.Reader, folder string) (bool, error) {
	return storage.HoldsData(ctx, r, folder)
}

// MountedAt returns the number of the device that is mounted at a folder, "" for none.
func MountedAt(ctx context.Context, r modules.Reader, folder string) (string, error) {
	return storage.MountedAt(ctx, r, folder)
}

// Immovable says why a folder with data cannot be renamed on its disk; "" means that it can.
func Immovable(ctx context.Context, r modules.Reader, folder string) (string, error) {
	return storage.Immovable(ctx, r, folder)
}

// Link is a symbolic link from the data to a folder outside it.
type Link = storage.Link

// TablespaceLinks returns the links in pg_tblspc of the data in a folder.
func TablespaceLinks(ctx context.Context, r modules.Reader, data string) ([]Link, error) {
	return storage.TablespaceLinks(ctx, r, data)
}

// TablespacesOf returns the folders of the tablespaces that the data in a folder has.
func TablespacesOf(ctx context.Context, r modules.Reader, data string) ([]string, error) {
	return storage.TablespacesOf(ctx, r, data)
}

// RefuseLocations refuses folders that cannot hold tablespaces of the data in a folder.
func RefuseLocations(ctx context.Context, o *runner.Observer, data string, locations []string) error {
	return storage.RefuseLocations(ctx, o, data, locations)
}

// EnsureLocations makes the folders of tablespaces. [RefuseLocations] comes first.
func EnsureLocations(ctx context.Context, t *runner.Target, locations []string) error {
	return storage.EnsureLocations(ctx, t, locations)
}
