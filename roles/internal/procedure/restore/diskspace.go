package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/runner"
)

// refuseMount refuses a data directory that is a mount point, since it cannot be renamed.
func (j *job) refuseMount(ctx context.Context) error {
	disk, err := storage.MountedAt(ctx, j, j.server.Data)
	if err != nil || disk == "" {
		return err
	}
	return runner.Refusing("a disk is mounted at %s itself, so the data cannot be moved aside", j.server.Data).
		Next("mount the disk at a parent directory, or use `pgbackrest restore` by hand")
}

// checkExternalDirs refuses WAL and tablespace directories that cannot be created or renamed.
func (j *job) checkExternalDirs(ctx context.Context) error {
	dirs, err := j.externalDirs(ctx, j, j.server.Data)
	if err != nil {
		return err
	}
	spaces, err := repo.Tablespaces(ctx, j, j.repoClient(), j.from)
	if err != nil {
		return err
	}
	for _, s := range spaces {
		if _, err := j.Lstat(ctx, s.Location); errors.Is(err, fs.ErrNotExist) && j.source == "" {
			j.Warn("the backup has a tablespace in %[1]s, but %[2]s has no such directory and needs it to run as a replica. "+
				"To create the directory, run `install -d -o postgres -g postgres -m 0700 %[1]s` on %[2]s",
				quote.ShellIfNeeded(s.Location), j.Host.Name)
		}
		dirs = append(dirs, s.Location)
	}
	for _, dir := range dirs {
		why, err := j.whyNotReplaceable(ctx, dir)
		if err != nil {
			return err
		}
		if why != "" {
			return runner.Refusing("%s on %s cannot be restored", dir, j.Host.Name).Because("%s", why).
				Next("correct the directory, and run this again").Next("or use `pgbackrest restore` by hand, with --tablespace-map")
		}
	}
	return nil
}

// whyNotReplaceable returns why a directory outside the data directory cannot be replaced, or "" if it can.
func (j *job) whyNotReplaceable(ctx context.Context, dir string) (string, error) {
	if strings.HasPrefix(dir, j.server.Data+"/") {
		return "it is inside the data directory", nil
	}
	if why, err := datadir.Unmounted(ctx, j, dir); err != nil || why != "" {
		return why, err
	}
	if why, err := storage.Immovable(ctx, j, dir); err != nil || why != "" {
		return why, err
	}
	// The path is untrusted: root moves and creates these directories, but postgres can change the links that point to
	// them.
	owner, err := datadir.SomebodyElses(ctx, j, dir, pgusers.Superuser)
	if err != nil || owner != "" {
		return "it belongs to " + owner, err
	}
	if stat, err := modules.Lookup(ctx, j, dir); err != nil || stat != nil && stat.Owner == pgusers.Superuser {
		return "", err
	}
	return datadir.SystemFolder(dir), nil
}

// refuseDeletion refuses to delete the replicas' data while there is no leader, since a replica may have the newest
// data.
func (j *job) refuseDeletion(ctx context.Context) error {
	if !j.request.DeletesReplicaData || j.plan != nil || restorekit.FindLeader(ctx, j, j.View) != "" {
		return nil
	}
	return runner.Refusing("-e keep=leader cannot be used while there is no leader").
		Because("any replica may have the newest data, and -e keep=leader would delete that data").
		Next("omit -e keep=leader, and make room or attach bigger disks")
}

// refuseFull refuses if a disk has no room for both the old and the restored data.
func (j *job) refuseFull(ctx context.Context) error {
	if j.plan != nil {
		return nil // an earlier run has already put its copy on the disk
	}
	err := j.checkRoom(ctx)
	full, isFull := errors.AsType[*advice.Problem](err)
	if !isFull {
		return err
	}
	const advice = "make room, or attach a bigger disk"
	switch host, err := j.restoringHost(ctx); {
	case err != nil:
		return err
	case host == j.Host.Name:
		return full.Next(advice)
	case j.request.DeletesReplicaData:
		return nil
	}
	return full.Next(advice).Next("or, to delete the replicas' old data, add -e keep=leader")
}

// checkRoom returns a refusal without advice for the first disk that is too small.
func (j *job) checkRoom(ctx context.Context) error {
	parent := path.Dir(j.server.Data)
	if stat, err := modules.Lookup(ctx, j, parent); stat == nil {
		return err
	}
	disks, err := j.spaceNeeded(ctx, parent)
	if err != nil {
		return err
	}
	for _, d := range disks {
		free, err := restorekit.FreeBytesAt(ctx, j, d.dir)
		if err != nil {
			return err
		}
		if need := d.bytes + d.bytes/10 + 1<<30; free < need {
			return runner.Refusing("%s has too little disk space for the restore", j.Host.Name).
				Because("%s on %s needs %s for the restored data next to the old data, but only %s are free", d.dir, j.Host.Name,
					repo.Size(need), repo.Size(free))
		}
	}
	return nil
}

func isDiskFull(err error) bool {
	exit, hasExited := errors.AsType[*modules.ExitError](err)
	return hasExited && strings.Contains(exit.Stderr, "No space left on device") || errors.Is(err, syscall.ENOSPC)
}

func (j *job) explainFullDisk(err error) error {
	return modules.Hint(fmt.Errorf("a disk of %s is full: %w", j.Host.Name, err), "make room now, since the running "+
		"server may need it too; then run this again, which keeps the files in %s", j.restoredDir())
}

// diskUsage is how much a restore writes to one file system, identified by a directory on it.
type diskUsage struct {
	dir, device string
	bytes       int64
}

// spaceNeeded splits the backup's size across the disks, with the data directory's disk first. Each disk also needs
// room for WAL or growth.
func (j *job) spaceNeeded(ctx context.Context, parent string) ([]diskUsage, error) {
	disks := []diskUsage{{dir: parent, bytes: j.from.Info.Size}}
	sizes, err := j.tablespaceSizes(ctx)
	if err != nil {
		return nil, err
	}
	if j.wal != "" {
		sizes[j.wal] = 0
	}
	if len(sizes) == 0 {
		return disks, nil
	}
	if disks[0], err = diskAt(ctx, j, parent); err != nil {
		return nil, err
	}
	disks[0].bytes = j.from.Info.Size
	for _, dir := range slices.Sorted(maps.Keys(sizes)) {
		on, err := diskAt(ctx, j, dir)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(disks, func(d diskUsage) bool { return d.device == on.device })
		if i < 0 {
			i, disks = len(disks), append(disks, on)
		}
		disks[0].bytes -= sizes[dir]
		disks[i].bytes += sizes[dir]
	}
	return disks, nil
}

// tablespaceSizes estimates the bytes in each tablespace of the backup, by directory. pgBackRest does not report them,
// so it uses the current sizes. Without a running server, it assumes that the data directory and all tablespaces are
// equally large.
func (j *job) tablespaceSizes(ctx context.Context) (map[string]int64, error) {
	spaces, err := repo.Tablespaces(ctx, j, j.repoClient(), j.from)
	sizes, now := map[string]int64{}, map[string]int64{}
	if err != nil || len(spaces) == 0 {
		return sizes, err
	}
	const query = `SELECT pg_catalog.json_object_agg(pg_catalog.pg_tablespace_location(oid),
  pg_catalog.pg_tablespace_size(oid)) FROM pg_catalog.pg_tablespace;`
	_ = j.server.Query(ctx, j, "postgres", query, nil, &now) // the server may be down
	left := j.from.Info.Size
	for _, s := range spaces {
		size, known := now[s.Location]
		if !known {
			size = j.from.Info.Size / int64(len(spaces)+1)
		}
		sizes[s.Location] = min(size, left)
		left -= sizes[s.Location]
	}
	return sizes, nil
}

// diskAt returns the file system that holds, or will hold, a directory.
func diskAt(ctx context.Context, r modules.Reader, dir string) (diskUsage, error) {
	for ; dir != "/"; dir = path.Dir(dir) {
		if _, err := r.Lstat(ctx, dir); err == nil {
			break
		}
	}
	result, err := r.Query(ctx, modules.Command{Argv: []string{"stat", "--dereference", "--format=%d", dir}})
	if err != nil {
		return diskUsage{}, err
	}
	return diskUsage{dir: dir, device: strings.TrimSpace(string(result.Stdout))}, nil
}
