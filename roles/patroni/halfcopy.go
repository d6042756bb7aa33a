package patroni

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// clearHalfCopy deletes, for reinit.yml, the WAL and the tablespaces of a member without whole data. Patroni finds
// these folders by the data's links, which a copy makes last, and pg_basebackup takes only empty ones.
func clearHalfCopy(ctx context.Context, t *runner.Target, locations []string) (found bool, err error) {
	major := clusterSection(t.View).PostgresVersion
	paths := postgresSection(t.View).Paths(major, t.Cluster)
	whole, err := postgres.HoldsData(ctx, t, paths.Data)
	if err != nil {
		return false, err
	}
	if whole {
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
	remove := func(ctx context.Context, h modules.Host) error {
		_, err := h.Exec(ctx, modules.Command{ // as postgres, who can put links there
			Argv: append([]string{"rm", "--recursive", "--force"}, left...), User: postgres.Superuser, Deadline: time.Hour,
		})
		return err
	}
	return true, t.Ensure(ctx, modules.Always("WAL and tablespaces without their data",
		modules.Change{Summary: "deleted", Deadline: time.Hour, Apply: remove}))
}

// entriesOf returns the paths in these folders whose names have a prefix.
func entriesOf(ctx context.Context, r modules.Reader, folders []string, prefix string) ([]string, error) {
	var paths []string
	for _, folder := range folders {
		names, err := r.ReadDir(ctx, folder)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if strings.HasPrefix(name, prefix) {
				paths = append(paths, folder+"/"+name)
			}
		}
	}
	return paths, nil
}
