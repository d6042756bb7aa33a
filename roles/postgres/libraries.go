package postgres

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// refuseMissingLibraries refuses settings that preload a library which this
// host does not have: PostgreSQL would not start any more, on one host after
// the other.
func (r *Role) refuseMissingLibraries(ctx context.Context, t *runner.Target, version int) error {
	set, _ := r.Settings()
	if set["dynamic_library_path"] != "" {
		return nil // they may lie anywhere
	}
	folder := "/usr/lib/postgresql/" + strconv.Itoa(version) + "/lib"
	_, err := t.Known(ctx, "libraries to preload", func(ctx context.Context) error {
		for _, name := range elements("shared_preload_libraries", set["shared_preload_libraries"]) {
			there, err := library(ctx, t, folder, name)
			if err != nil {
				return err
			}
			if !there {
				return runner.Refuse("postgres.parameters.shared_preload_libraries has %s, and there is no %s.so in %s, so PostgreSQL would not start again: "+
					"name its package in postgres.packages, or take it out", name, name, folder)
			}
		}
		return nil
	})
	return err
}

// library reports whether PostgreSQL finds a library by this name. No name counts
// as found.
func library(ctx context.Context, r modules.Reader, folder, name string) (bool, error) {
	if name == "" {
		return true, nil
	}
	place := strings.ReplaceAll(name, "$libdir", folder)
	if !strings.Contains(name, "/") {
		place = folder + "/" + name
	}
	for _, place := range []string{place, place + ".so"} {
		_, err := r.Lstat(ctx, place)
		if !errors.Is(err, fs.ErrNotExist) {
			return err == nil, err
		}
	}
	return false, nil
}

// waits reports whether an extension is to be preloaded, and the server has not restarted
// with it: many can be created only after that.
func (r *Role) waits(ctx context.Context, reader modules.Reader, s Server, e Extension) (bool, error) {
	const name = "shared_preload_libraries"
	if set, _ := r.Settings(); !slices.Contains(elements(name, set[name]), e.Name) {
		return false, nil
	}
	var now string
	err := s.Query(ctx, reader, "postgres", "SELECT pg_catalog.to_json(pg_catalog.current_setting('"+name+"'));\n", nil, &now)
	return err == nil && !slices.Contains(elements(name, now), e.Name), err
}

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
