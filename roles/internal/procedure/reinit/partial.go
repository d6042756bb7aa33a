package reinit

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/replica"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/deletion"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// clearPartialClone deletes the WAL and tablespace files left by an interrupted clone, for reinit.yml. pg_basebackup
// requires these directories to be empty. Patroni cannot clear them itself: it finds them through symlinks in the data
// directory, but an interrupted clone has not created those symlinks yet.
func clearPartialClone(ctx context.Context, t *runner.Target, locations []string) (found bool, err error) {
	major := runner.Section[*cluster.Role](t.View).PostgresVersion
	paths := runner.Section[*postgres.Role](t.View).Paths(major, t.Cluster)
	whole, err := storage.HoldsData(ctx, t, paths.Data)
	if err != nil {
		return false, err
	}
	manifest, err := modules.Lookup(ctx, t, paths.Data+"/"+replica.Manifest)
	if err != nil {
		return false, err
	}
	if whole || manifest != nil { // pgBackRest makes the symlinks first, and goes on with its files
		return false, nil
	}
	left, err := entriesOf(ctx, t, locations, fmt.Sprintf("PG_%d_", major))
	if err != nil {
		return false, err
	}
	if paths.WAL != "" {
		wal, err := entriesOf(ctx, t, []string{paths.WAL}, "")
		if err != nil {
			return false, err
		}
		left = append(left, wal...)
	}
	if len(left) == 0 {
		return false, nil
	}
	return true, t.Ensure(ctx, modules.Always("leftover WAL and tablespaces", deleteLeftovers(left)))
}

func deleteLeftovers(paths []string) modules.Change {
	remove := func(ctx context.Context, h modules.Host) error {
		return deletion.Job{User: pgusers.Superuser}.Delete(ctx, h, paths...)
	}
	return modules.Change{Summary: "deleted", Deadline: gauge.Deadline, Apply: remove,
		Label: modules.Verb("delete").Of("leftover WAL and tablespaces")}
}

// entriesOf returns the paths of the entries in these directories whose names start with prefix.
func entriesOf(ctx context.Context, r modules.Reader, dirs []string, prefix string) ([]string, error) {
	var paths []string
	for _, dir := range dirs {
		names, err := r.ReadDir(ctx, dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if strings.HasPrefix(name, prefix) {
				paths = append(paths, dir+"/"+name)
			}
		}
	}
	return paths, nil
}
