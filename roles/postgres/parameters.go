package postgres

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/postgres/internal/storage"
	"github.com/pgrun/pgrun/roles/postgres/internal/tuning"
	"github.com/pgrun/pgrun/runner"
)

const (
	// NoArchive is an archive_command that succeeds and keeps nothing.
	NoArchive = tuning.NoArchive
	// LogDirectory is where Debian's packages make room for PostgreSQL's log.
	LogDirectory = storage.LogDirectory
)

func (r *Role) parameters() tuning.Parameters { return r.Parameters }

func (r *Role) tuned(i Installation) tuning.Server {
	return tuning.Server{Major: i.Major, Bin: i.Bin, Data: i.Data, WAL: r.walPlace(i.Data), Query: i.Server().Query}
}

// Settings are the cluster's settings: the defaults below what the section says, and those that
// the section takes back. What follows from the size of a host is in Local.
func (r *Role) Settings() (set map[string]string, removed []string) { return r.parameters().Settings() }

// MaxConnections is the server's limit.
func (r *Role) MaxConnections() int { return r.parameters().MaxConnections() }

// Default is why pgrun gives settings a value.
type Default struct {
	Why      string
	Settings []string // max_connections = 200
}

// Defaults are the settings that all members share unless the section gives them
// other values. The reference shows them.
func (*Role) Defaults() []Default {
	return each(tuning.Defaults(), func(d tuning.Default) Default { return Default(d) })
}

// Machine is the size of a host, as far as settings follow from it.
type Machine struct {
	CPUs         int
	Memory, Disk int64 // bytes; Disk is the file system that holds the WAL
}

// Machine measures the host. A container counts as a small one.
func (r *Role) Machine(ctx context.Context, o *runner.Observer, data string) (Machine, error) {
	m, err := tuning.Measure(ctx, o, r.walPlace(data))
	return Machine(m), err
}

// Local are the settings that follow from a host's size, without those that the section gives.
func (r *Role) Local(m Machine) map[string]string { return r.parameters().Local(tuning.Machine(m)) }

// Shown reports whether a setting's value may stand in messages, in diffs and in logs.
// vartype is what pg_settings says, "" for a setting that the server does not know.
func Shown(name, vartype string) bool { return tuning.Shown(name, vartype) }

// PluginLacks says what the section lacks for an output plugin of logical decoding, on a host whose server runs.
func (r *Role) PluginLacks(ctx context.Context, reader modules.Reader, s Server, plugin string) ([]string, error) {
	var lacks []string
	missing, err := r.withoutLibrary(ctx, reader, s.Major, plugin)
	if err != nil {
		return nil, err
	}
	if missing {
		lacks = append(lacks, "name its package in postgres.packages, such as postgresql-"+strconv.Itoa(s.Major)+"-"+plugin)
	}
	var now *string // nil where the server has no such setting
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

// withoutLibrary reports whether a library is missing that no package still to be installed could bring.
func (r *Role) withoutLibrary(ctx context.Context, reader modules.Reader, major int, name string) (bool, error) {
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
