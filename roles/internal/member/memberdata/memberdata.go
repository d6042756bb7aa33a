// Package memberdata finds the directories that hold a member's data, and the copies that procedures have set aside.
package memberdata

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// ListInstallations returns the cluster's places for all versions: a major upgrade leaves data in two.
func ListInstallations(v *runner.View) (list []postgres.Installation) {
	for major := versions.OldestPostgres; major <= versions.NewestPostgres; major++ {
		paths := runner.Section[*postgres.Role](v).Paths(major, v.Cluster)
		list = append(list, postgres.Installation{Major: major, Paths: paths})
	}
	return list
}

// Find returns the directories with the cluster's data, WAL and tablespaces on this host.
func Find(ctx context.Context, o *runner.Observer) (dirs []string, _ error) {
	for _, i := range ListInstallations(o.View) {
		foreign, err := isDebianCluster(ctx, o, i)
		if err != nil {
			return nil, err
		}
		if foreign {
			continue
		}
		data, err := withCopies(ctx, o, i.Data)
		if err != nil {
			return nil, err
		}
		wal, err := withCopies(ctx, o, i.WAL)
		if err != nil {
			return nil, err
		}
		spaces, err := findTablespaces(ctx, o, i.Major, data)
		if err != nil {
			return nil, err
		}
		markers, err := footprint.ListPrefixed(ctx, o, path.Dir(i.Data), o.Cluster+".restored.") // of an unfinished restore
		if err != nil {
			return nil, err
		}
		dirs = slices.Concat(dirs, data, wal, spaces, markers)
	}
	return dirs, nil
}

// isDebianCluster reports whether the data is that of pg_createcluster, which uses the same path for the name "main".
func isDebianCluster(ctx context.Context, o *runner.Observer, i postgres.Installation) (bool, error) {
	config, err := modules.Lookup(ctx, o, fmt.Sprintf("/etc/postgresql/%d/%s", i.Major, o.Cluster))
	if config == nil {
		return false, err
	}
	ours, err := modules.Lookup(ctx, o, i.Data+"/patroni.dynamic.json")
	return ours == nil, err
}

// CopySuffix matches what restores, upgrades, rewinds and rejoins append to a directory. An operator's own copy stays.
var CopySuffix = regexp.MustCompile(
	`^(\.(restored|upgrade|discarded-wal|before-\d{8}-\d{6}|diverged-\d{8}T\d{6}Z))?$`)

// withCopies returns a directory, if it exists, and pgrun's copies of it.
func withCopies(ctx context.Context, r modules.Reader, dir string) ([]string, error) {
	if dir == "" {
		return nil, nil
	}
	all, err := footprint.ListPrefixed(ctx, r, path.Dir(dir), path.Base(dir))
	isOther := func(name string) bool { return !CopySuffix.MatchString(strings.TrimPrefix(name, dir)) }
	return slices.DeleteFunc(all, isOther), err
}

// findTablespaces returns only the version's subdirectory of each location, which may hold other things too.
func findTablespaces(ctx context.Context, o *runner.Observer, major int, data []string) (dirs []string, _ error) {
	var locations []string
	if major == member.Major(o.View) { // the links may be lost with the data directory
		locations = runner.Section[*postgres.Role](o.View).Locations()
	}
	for _, dir := range data {
		linked, err := storage.TablespacesOf(ctx, o, dir)
		if err != nil {
			return nil, err
		}
		locations = append(locations, linked...)
	}
	for _, location := range locations {
		own, err := footprint.ListPrefixed(ctx, o, location, fmt.Sprintf("PG_%d_", major))
		if err != nil {
			return nil, err
		}
		dirs = append(dirs, own...)
	}
	return dirs, nil
}
