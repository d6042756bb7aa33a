package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/patroni/restoring"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// formerIsOld is when somebody may have forgotten the data that a restore has moved aside.
const formerIsOld = 7 * 24 * time.Hour

// Leftovers names folders of this host that restores have left, and that fill its disk.
func Leftovers(ctx context.Context, o *runner.Observer) (faults []string, err error) {
	pg, major := runner.Section[*postgres.Role](o.View), runner.Section[*cluster.Role](o.View).PostgresVersion
	paths := pg.Paths(major, o.Cluster)
	used, err := postgres.TablespacesOf(ctx, o, paths.Data)
	if err != nil {
		return nil, err
	}
	folders := slices.Concat([]string{paths.Data, paths.WAL}, pg.Locations(), used)
	slices.Sort(folders)
	for _, folder := range slices.DeleteFunc(slices.Compact(folders), func(folder string) bool { return folder == "" }) {
		found, err := leftBeside(ctx, o, folder)
		if err != nil {
			return nil, err
		}
		faults = append(faults, found...)
	}
	return faults, nil
}

func leftBeside(ctx context.Context, o *runner.Observer, data string) (faults []string, err error) {
	names, err := o.ReadDir(ctx, path.Dir(data))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		began, former := strings.CutPrefix(name, path.Base(data)+".before-")
		at, err := time.Parse("20060102-150405", began)
		switch folder := path.Join(path.Dir(data), name); {
		case former && err == nil && time.Since(at) > formerIsOld:
			faults = append(faults, fmt.Sprintf("%s has the data from before the restore of %s: when nobody needs it any more, delete it", folder, at.Format(time.DateOnly)))
		case folder == data+".restored" && restoring.Look(ctx, o.Get, o.View) == nil: // without etcd, a restore may go on with it
			faults = append(faults, folder+" is left over from a restore that was given up: restore-undo.yml deletes it")
		}
	}
	return faults, nil
}
