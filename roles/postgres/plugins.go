package postgres

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
)

// approvedPlugins is a setting of the newer minor releases.
const approvedPlugins = "output_plugin_libraries"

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
	const read = "SELECT coalesce(pg_catalog.to_json(pg_catalog.current_setting('" + approvedPlugins +
		"', true)), 'null');"
	if err := s.Query(ctx, reader, "postgres", read, nil, &now); err != nil {
		return nil, err
	}
	if now == nil {
		return lacks, nil
	}
	if set, _ := r.Settings(); set[approvedPlugins] != "" {
		*now = set[approvedPlugins]
	}
	if approved := elements(approvedPlugins, *now); !slices.Contains(approved, plugin) {
		lacks = append(lacks,
			"write "+approvedPlugins+": ["+strings.Join(append(approved, plugin), ", ")+"] in postgres.parameters")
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
	there, err := library(ctx, reader, "/usr/lib/postgresql/"+strconv.Itoa(major)+"/lib", name)
	return !there, err
}
