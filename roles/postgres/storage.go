package postgres

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/runner"
)

// Volume is a disk for the data.
type Volume struct {
	// The disk or partition, as in /dev/disk/by-id/scsi-0DO_Volume_data. Names like /dev/sdb can refer to a different disk
	// after a reboot.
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
		v.Problem("volume.device", "%q is not a disk: use a device path, such as /dev/disk/by-id/NAME", d.Device)
	case !strings.HasPrefix(d.Device, "/dev/disk/by-") && !strings.HasPrefix(d.Device, "/dev/mapper/"):
		v.Warning("volume.device",
			"%s may refer to a different disk after a reboot: use its link under /dev/disk/by-id", d.Device)
	}
	if storage.ToolsOf(d.Filesystem) == "" {
		v.Problem("volume.filesystem", "%q is not supported: use ext4 or xfs", d.Filesystem)
	}
}

// walPath returns the WAL directory for a data directory.
func (r *Role) walPath(data string) string {
	if r.WALDir == "" {
		return data + "/pg_wal"
	}
	return path.Join(r.WALDir, path.Base(path.Dir(data)), path.Base(data))
}

// Locations returns the directories of postgres.tablespaces.
func (r *Role) Locations() []string {
	return lists.Map(r.Tablespaces, func(s Tablespace) string { return s.Location })
}

func (r *Role) validateStorage(v *runner.View) {
	paths := r.wantedInstallation(v).Paths
	switch {
	case r.WALDir == "":
	case storage.Unfit(r.WALDir) != "":
		v.Problem("wal_dir", "%s", storage.Unfit(r.WALDir))
	case storage.Overlap(path.Dir(paths.WAL), path.Dir(paths.Data)):
		v.Problem("wal_dir", "the WAL would be in %s and the data in %s: set wal_dir to a directory on a separate disk, "+
			"or omit wal_dir to keep the WAL with the data", paths.WAL, paths.Data)
	}
	r.validateTablespaces(v, paths)
}

// storageLayout returns the configured disk and directories on a host.
func (r *Role) storageLayout(paths Paths) storage.Layout {
	l := storage.Layout{Root: r.DataDir, Data: paths.Data, WAL: paths.WAL, Locations: r.Locations()}
	if r.Volume != nil {
		l.Volume = &storage.Volume{Device: r.Volume.Device, Filesystem: r.Volume.Filesystem, At: r.DataDir}
	}
	return l
}

// Tablespace is a directory outside the data directory that can hold databases and tables.
type Tablespace struct {
	// The tablespace's name.
	Name string `yaml:"name"`
	// The tablespace's directory, which is the same on all database hosts; pgrun creates it. Nothing else may use the
	// directory. A restore renames it, so it must be below its disk's mount point, as in /mnt/fast/orders. pgrun does not
	// move a tablespace.
	Location string `yaml:"location" config:"folder"`
	// The role that owns the tablespace and may create tables in it; the default is postgres. An existing tablespace is
	// transferred to this role.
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
		if why := s.nameProblem(r.Tablespaces[:i]); why != "" {
			v.Problem(key+".name", "%s", why)
		}
		if why := s.locationProblem(taken); why != "" {
			v.Problem(key+".location", "%s", why)
		} else {
			taken = append(taken, s.Location)
		}
		switch {
		case s.Owner != "" && !objects.ValidName(s.Owner):
			v.Problem(key+".owner", "%q is not a valid role name", s.Owner)
		case slices.ContainsFunc(r.Roles, func(role DatabaseRole) bool {
			return role.Name == s.Owner && role.State == objects.Absent
		}):
			v.Problem(key+".owner", "the role %s has state: absent", s.Owner)
		default:
			r.wantedObjects().ValidateNamed(v, key+".owner", s.Owner)
		}
	}
}

func (s Tablespace) nameProblem(before []Tablespace) string {
	switch {
	case !objects.ValidName(s.Name) || strings.Contains(s.Name, "/") || strings.Trim(s.Name, ".") == "":
		// A restore test uses the name as a directory name.
		return fmt.Sprintf("%q is not a valid tablespace name; it must have 1 to 63 bytes, and no / or control characters",
			s.Name)
	case strings.HasPrefix(s.Name, "pg_"):
		return s.Name + " begins with pg_, which is reserved for PostgreSQL"
	case slices.ContainsFunc(before, func(other Tablespace) bool { return other.Name == s.Name }):
		return fmt.Sprintf("%q is listed twice", s.Name)
	}
	return ""
}

func (s Tablespace) locationProblem(taken []string) string {
	if why := storage.Unfit(s.Location); why != "" {
		return why
	}
	if path.Dir(s.Location) == "/" || s.Location == storage.PackagedRoot {
		return fmt.Sprintf("%s cannot be dedicated to one tablespace: use a subdirectory, such as %s",
			s.Location, path.Join(s.Location, s.Name))
	}
	if strings.Contains(s.Location, ".restored") || strings.Contains(s.Location, ".before-") {
		return s.Location + " is named like the directories that a restore creates and deletes: choose another name"
	}
	for _, other := range taken {
		if storage.Overlap(s.Location, other) {
			return fmt.Sprintf("%s overlaps %s, which has other data: choose a separate directory", s.Location, other)
		}
	}
	return ""
}

// refuseUnprepared refuses a new tablespace if an unreachable member may lack the tablespace's directory. It runs on
// the leader, before anything is changed.
func (r *Role) refuseUnprepared(ctx context.Context, o *runner.Observer, data string) error {
	if len(r.Tablespaces) == 0 || len(o.Unreached(o.Group("postgres"))) == 0 {
		return nil
	}
	if n, err := rest.Of(o.Host).Node(ctx, o); err != nil || !n.TakesWrites() {
		return ctx.Err()
	}
	has, err := storage.TablespacesOf(ctx, o, data)
	for _, location := range r.Locations() {
		if err == nil && !slices.Contains(has, location) {
			err = objects.RefuseUnreached(ctx, o, o, location)
		}
	}
	return err
}

// BundleNeeds returns the optional packages of the server, and the tools for the file system of its volume.
func (r *Role) BundleNeeds(v *runner.View) modules.PackageNeeds {
	needs := modules.PackageNeeds{Optional: r.Install(r.wantedInstallation(v).Major).Optional}
	if r.Volume != nil {
		needs.Required = []string{storage.ToolsOf(r.Volume.Filesystem)}
	}
	return needs
}
