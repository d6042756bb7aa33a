package postgres

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres/internal/objects"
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
		v.Warning("volume.device",
			"%s can be another disk after a boot: write the link that leads to it below /dev/disk/by-id", d.Device)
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

// FoldersTag is the tag in Patroni by which a member tells the leader for which tablespaces it
// has made the folders.
const FoldersTag = objects.FoldersTag

// Tablespace is a folder outside the data folder in which databases and tables can be kept.
type Tablespace struct {
	// The tablespace's name.
	Name string `yaml:"name"`
	// Its folder, the same on all database hosts; pgrun makes it. It must be for this
	// tablespace alone, and lie below the mount point of its disk, as in
	// /mnt/fast/orders: a restore renames it. pgrun does not move a tablespace.
	Location string `yaml:"location" config:"folder"`
	// The role that owns the tablespace, and so may create tables in it; the default is
	// postgres. An existing tablespace is given to this role.
	Owner string `yaml:"owner"`
}

func (r *Role) validateTablespaces(v *runner.View, paths Paths) {
	taken := []string{path.Dir(paths.Data)}
	if paths.WAL != "" {
		taken = append(taken, path.Dir(paths.WAL))
	}
	for _, c := range v.Host.Claims {
		if c.Role != Name {
			taken = append(taken, c.Folders...)
		}
	}
	for i, s := range r.Tablespaces {
		key := fmt.Sprintf("tablespaces[%d]", i)
		if why := s.misnamed(r.Tablespaces[:i]); why != "" {
			v.Problem(key+".name", "%s", why)
		}
		if why := s.misplaced(taken); why != "" {
			v.Problem(key+".location", "%s", why)
		} else {
			taken = append(taken, s.Location)
		}
		switch {
		case s.Owner != "" && !objects.ValidName(s.Owner):
			v.Problem(key+".owner", "%q cannot name a role", s.Owner)
		case slices.ContainsFunc(r.Roles, func(role DatabaseRole) bool {
			return role.Name == s.Owner && role.State == objects.Absent
		}):
			v.Problem(key+".owner", "%s has state: absent", s.Owner)
		default:
			r.objects().ValidateNamed(v, key+".owner", s.Owner)
		}
	}
}

func (s Tablespace) misnamed(before []Tablespace) string {
	switch {
	case !objects.ValidName(s.Name) || strings.Contains(s.Name, "/") || strings.Trim(s.Name, ".") == "":
		// The trial of a backup names a folder after it.
		return fmt.Sprintf("%q cannot name a tablespace; it has 1 to 63 bytes, and no / or control characters", s.Name)
	case strings.HasPrefix(s.Name, "pg_"):
		return s.Name + " begins with pg_, and those names belong to PostgreSQL"
	case slices.ContainsFunc(before, func(other Tablespace) bool { return other.Name == s.Name }):
		return fmt.Sprintf("%q is listed twice", s.Name)
	}
	return ""
}

func (s Tablespace) misplaced(taken []string) string {
	if why := storage.Unfit(s.Location); why != "" {
		return why
	}
	if path.Dir(s.Location) == "/" || s.Location == storage.PackagedRoot {
		return fmt.Sprintf("%s is not for one tablespace alone: name a folder below it, as in %s",
			s.Location, path.Join(s.Location, s.Name))
	}
	if strings.Contains(s.Location, ".restored") || strings.Contains(s.Location, ".before-") {
		return s.Location + " is named like the folders that a restore makes and deletes: choose another name"
	}
	for _, other := range taken {
		if storage.Overlap(s.Location, other) {
			return fmt.Sprintf("%s overlaps %s, which has other data: name a folder beside that one", s.Location, other)
		}
	}
	return ""
}

// refuseUnprepared refuses on the leader, before anything is changed, a tablespace that could not be created.
func (r *Role) refuseUnprepared(ctx context.Context, o *runner.Observer, data string) error {
	if len(r.Tablespaces) == 0 || len(o.Unreached(o.Group("postgres"))) == 0 {
		return nil
	}
	if n, err := rest.Of(o.Host).Node(ctx, o); err != nil || !n.TakesWrites() {
		return ctx.Err()
	}
	has, err := TablespacesOf(ctx, o, data)
	for _, location := range r.Locations() {
		if err == nil && !slices.Contains(has, location) {
			err = objects.RefuseUnreached(ctx, o, o, location)
		}
	}
	return err
}
