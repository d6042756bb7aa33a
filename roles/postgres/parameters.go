package postgres

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/postgres/tuning"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) tuningParameters() tuning.Parameters { return r.Parameters }

// effectiveParameters returns postgres.parameters together with those of the version and of cluster.hardening.
func (r *Role) effectiveParameters() tuning.Parameters {
	all := r.tuningParameters().ForVersion(r.major)
	if r.isHardened {
		return all.Hardened()
	}
	return all
}

func (r *Role) tuningServer(i Installation) tuning.Server {
	return tuning.Server{Major: i.Major, Bin: i.Bin, Data: i.Data, WAL: r.walPath(i.Data), Query: i.Server().Query}
}

// Settings returns the cluster-wide settings: pgrun's defaults, overridden by postgres.parameters. It also returns the
// names of the settings that postgres.parameters removes. For per-host settings, see [Role.Local].
func (r *Role) Settings() (set map[string]string, removed []string) {
	return r.effectiveParameters().Settings()
}

// MaxConnections returns the server's max_connections.
func (r *Role) MaxConnections() int { return r.tuningParameters().MaxConnections() }

// Default is a group of pgrun's default settings, with the reason for them.
type Default struct {
	Why      string
	Settings []string // max_connections = 200
}

// Defaults returns the settings that all members share unless postgres.parameters overrides them. The configuration
// reference lists them.
func (*Role) Defaults() []Default {
	return lists.Map(tuning.Defaults(), func(d tuning.Default) Default { return Default(d) })
}

// Machine holds the host resources that settings are derived from.
type Machine struct {
	CPUs         int
	Memory, Disk int64 // bytes; Disk is the file system that holds the WAL

	hasWALDisk bool
}

// Machine returns the host's size, from which settings are derived. A container without a memory limit is
// treated as a small host.
func (r *Role) Machine(ctx context.Context, o *runner.Observer, data string) (Machine, error) {
	var tables []string
	if r.WALDir != "" {
		tables = append(r.Locations(), data)
	}
	m, err := tuning.Measure(ctx, o, r.walPath(data), tables...)
	return Machine{CPUs: m.CPUs, Memory: m.Memory, Disk: m.Disk, hasWALDisk: m.HasWALDisk}, err
}

// Local returns the settings derived from a host's size, except those set in postgres.parameters.
func (r *Role) Local(m Machine) map[string]string {
	return r.tuningParameters().Local(tuning.Machine{
		CPUs: m.CPUs, Memory: m.Memory, Disk: m.Disk, HasWALDisk: m.hasWALDisk,
	})
}

// PluginLacks lists what the operator must change in the inventory before a logical decoding output plugin can be used.
// The host's server must be running.
func (r *Role) PluginLacks(ctx context.Context, reader modules.Reader, s Server, plugin string) ([]string, error) {
	var lacks []string
	missing, err := r.isLibraryMissing(ctx, reader, s.Major, plugin)
	if err != nil {
		return nil, err
	}
	if missing {
		lacks = append(lacks, "add its package to postgres.packages, such as postgresql-"+strconv.Itoa(s.Major)+"-"+plugin)
	}
	var now *string // nil if the server has no such setting
	const read = "SELECT coalesce(pg_catalog.to_json(pg_catalog.current_setting('" + tuning.ApprovedPlugins +
		"', true)), 'null');"
	if err := s.Query(ctx, reader, "postgres", read, nil, &now); err != nil {
		return nil, err
	}
	if now == nil {
		return lacks, nil
	}
	if set, _ := r.Settings(); set[tuning.ApprovedPlugins] != "" {
		*now = set[tuning.ApprovedPlugins]
	}
	if approved := tuning.Elements(tuning.ApprovedPlugins, *now); !slices.Contains(approved, plugin) {
		lacks = append(lacks,
			"write "+tuning.ApprovedPlugins+": ["+strings.Join(append(approved, plugin), ", ")+"] in postgres.parameters")
	}
	return lacks, nil
}

// isLibraryMissing reports whether a library is missing. It returns false while any of postgres.packages is not
// installed yet, since that package may provide the library.
func (r *Role) isLibraryMissing(ctx context.Context, reader modules.Reader, major int, name string) (bool, error) {
	if set, _ := r.Settings(); set["dynamic_library_path"] != "" {
		return false, nil
	}
	for _, pack := range r.Packages {
		version, err := apt.InstalledVersion(ctx, reader, pack)
		if version == "" {
			return false, err
		}
	}
	there, err := tuning.HasLibrary(ctx, reader, major, name)
	return !there, err
}
