package restorekit

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/host/diskfree"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// RestoredSuffix marks a directory that a restore fills, beside the live one.
const RestoredSuffix = ".restored"

// FreeBytesAt returns the free space on the disk that holds a directory.
func FreeBytesAt(ctx context.Context, r modules.Reader, dir string) (int64, error) {
	df := diskfree.Of(dir, diskfree.Free)
	result, err := r.Query(ctx, modules.Command{Argv: df.Argv()})
	if err != nil {
		return 0, err
	}
	disks, err := df.Parse(string(result.Stdout))
	if err != nil {
		return 0, err
	}
	return disks[0].Free, nil
}

// maxOldDataAge is the age at which the old data that a restore moved aside has probably been forgotten.
const maxOldDataAge = 7 * 24 * time.Hour

// FindLeftovers is Leftovers for the status.
func FindLeftovers(ctx context.Context, o *runner.Observer) (faults []runner.Finding, err error) {
	pg, major := runner.Section[*postgres.Role](o.View), runner.Section[*cluster.Role](o.View).PostgresVersion
	paths := pg.Paths(major, o.Cluster)
	used, err := storage.TablespacesOf(ctx, o, paths.Data)
	if err != nil {
		return nil, err
	}
	dirs := slices.Concat([]string{paths.Data, paths.WAL}, pg.Locations(), used)
	slices.Sort(dirs)
	for _, dir := range slices.DeleteFunc(slices.Compact(dirs), func(dir string) bool { return dir == "" }) {
		found, err := leftoversOf(ctx, o, dir)
		if err != nil {
			return nil, err
		}
		faults = append(faults, found...)
	}
	return faults, nil
}

func leftoversOf(ctx context.Context, o *runner.Observer, data string) (faults []runner.Finding, err error) {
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
		dir := path.Join(path.Dir(data), name)
		f := runner.Finding{Code: fault.RestoreLeftover, Object: dir}
		switch {
		case former && err == nil && time.Since(at) > maxOldDataAge:
			faults = append(faults, f.Cure("the old data from before a restore still takes up disk space",
				advice.Say("delete the directory when it is no longer needed")).
				Explain("The directory %s has the data from before the restore of %s.", dir, at.Format(time.DateOnly)))
		// If etcd is unreachable, a restore may still need this directory.
		case dir == data+".restored" && restorestate.Look(ctx, o.Get, o.View) == nil:
			faults = append(faults, f.Cure(dir+" is left over from an abandoned restore",
				advice.Say("to delete the directory, ").Run("restore-undo.yml")))
		}
	}
	return faults, nil
}
