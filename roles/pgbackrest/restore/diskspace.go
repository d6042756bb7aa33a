package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/patroni/restoring"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// refuseMount refuses data at the root of a disk: that folder cannot be moved aside.
func (j *job) refuseMount(ctx context.Context) error {
	disk, err := postgres.MountedAt(ctx, j, j.server.Data)
	if err != nil || disk == "" {
		return err
	}
	return runner.Refusing("a disk is mounted at %s itself, so that the data cannot be moved aside", j.server.Data).
		Next("mount it at a folder above, or use `pgbackrest restore` by hand")
}

// refuseOutside refuses folders of the WAL and of tablespaces that cannot be made, or moved aside.
func (j *job) refuseOutside(ctx context.Context) error {
	folders, err := j.homes(ctx, j, j.server.Data)
	if err != nil {
		return err
	}
	spaces, err := repo.Tablespaces(ctx, j, repo.Of(j.View), j.from)
	if err != nil {
		return err
	}
	for _, s := range spaces {
		if _, err := j.Lstat(ctx, s.Location); errors.Is(err, fs.ErrNotExist) {
			j.Warn("the backup has a tablespace in %[1]s, and %[2]s has no such folder, which it needs as a replica: "+
				"run `install -d -o postgres -g postgres -m 0700 %[1]s` there", s.Location, j.Host.Name)
		}
		folders = append(folders, s.Location)
	}
	for _, folder := range folders {
		why, err := j.inTheWay(ctx, folder)
		if err != nil {
			return err
		}
		if why != "" {
			return runner.Refusing("%s on %s cannot be restored (%s)", folder, j.Host.Name, why).
				Next("correct that, or use `pgbackrest restore` by hand, with --tablespace-map")
		}
	}
	return nil
}

// inTheWay says why a folder outside the data cannot be replaced; "" means that it can.
func (j *job) inTheWay(ctx context.Context, folder string) (string, error) {
	if strings.HasPrefix(folder, j.server.Data+"/") {
		return "it lies inside the data folder", nil
	}
	if why, err := modules.Unmounted(ctx, j, folder); err != nil || why != "" {
		return why, err
	}
	if why, err := postgres.Immovable(ctx, j, folder); err != nil || why != "" {
		return why, err
	}
	// Root moves and makes these folders, and postgres can change the links that name them.
	owner, err := modules.SomebodyElses(ctx, j, folder, postgres.Superuser)
	if err != nil || owner != "" {
		return "it belongs to " + owner, err
	}
	if stat, err := modules.Lookup(ctx, j, folder); err != nil || stat != nil && stat.Owner == postgres.Superuser {
		return "", err
	}
	return modules.SystemFolder(folder), nil
}

// refuseDeletion refuses to delete the data of replicas while nobody leads: the newest may be theirs.
func (j *job) refuseDeletion(ctx context.Context) error {
	if j.Given["keep"] != "leader" || j.plan != nil || Leader(ctx, j, j.View) != "" {
		return nil
	}
	return runner.Refusing("nobody leads, so any replica may have the newest data, and keep=leader would delete it").
		Next("leave keep=leader out, and make room or attach bigger disks")
}

// refuseFull refuses while the disk has no room for the former data and the restored.
func (j *job) refuseFull(ctx context.Context) error {
	if j.plan != nil {
		return nil // an earlier run has begun, and its copy is on the disk
	}
	above := j.server.Data[:strings.LastIndex(j.server.Data, "/")]
	if stat, err := modules.Lookup(ctx, j, above); err != nil || stat == nil {
		return err
	}
	disks, err := j.needs(ctx, above)
	if err != nil {
		return err
	}
	for _, d := range disks {
		if err := j.refuseFullDisk(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

func (j *job) refuseFullDisk(ctx context.Context, d disk) error {
	free, err := freeAt(ctx, j, d.folder)
	if err != nil {
		return err
	}
	need := d.bytes + d.bytes/10 + 1<<30
	host, err := j.host(ctx)
	if err != nil || free >= need || j.Given["keep"] == "leader" && host != j.Host.Name {
		return err
	}
	way := "make room, or attach a bigger disk"
	if host != j.Host.Name {
		way += "; or have the former data of the replicas deleted: -e keep=leader"
	}
	return runner.Refuse("%s of %s needs %s for the restored data beside the former, and %s are free: %s",
		d.folder, j.Host.Name, repo.Size(need), repo.Size(free), way)
}

// disk is what a restore writes to one file system, which a folder names.
type disk struct {
	folder, device string
	bytes          int64
}

// needs shares the backup out among the disks, the data's first. Each needs room for WAL or growth too.
func (j *job) needs(ctx context.Context, above string) ([]disk, error) {
	disks := []disk{{folder: above, bytes: j.from.Info.Size}}
	sizes, err := j.sizes(ctx)
	if err != nil {
		return nil, err
	}
	if j.wal != "" {
		sizes[j.wal] = 0
	}
	if len(sizes) == 0 {
		return disks, nil
	}
	if disks[0], err = diskAt(ctx, j, above); err != nil {
		return nil, err
	}
	disks[0].bytes = j.from.Info.Size
	for _, folder := range slices.Sorted(maps.Keys(sizes)) {
		on, err := diskAt(ctx, j, folder)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(disks, func(d disk) bool { return d.device == on.device })
		if i < 0 {
			i, disks = len(disks), append(disks, on)
		}
		disks[0].bytes -= sizes[folder]
		disks[i].bytes += sizes[folder]
	}
	return disks, nil
}

// sizes returns the bytes in each tablespace of the backup, by folder. pgBackRest does not tell them, so the
// present size counts. Without a running server, the data and the tablespaces count as equally large.
func (j *job) sizes(ctx context.Context) (map[string]int64, error) {
	spaces, err := repo.Tablespaces(ctx, j, repo.Of(j.View), j.from)
	sizes, now := map[string]int64{}, map[string]int64{}
	if err != nil || len(spaces) == 0 {
		return sizes, err
	}
	const query = `SELECT pg_catalog.json_object_agg(pg_catalog.pg_tablespace_location(oid),
  pg_catalog.pg_tablespace_size(oid)) FROM pg_catalog.pg_tablespace;`
	_ = j.server.Query(ctx, j, "postgres", query, nil, &now) // it may be down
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

// diskAt returns the file system on which a folder lies or will lie.
func diskAt(ctx context.Context, r modules.Reader, folder string) (disk, error) {
	for ; folder != "/"; folder = path.Dir(folder) {
		if _, err := r.Lstat(ctx, folder); err == nil {
			break
		}
	}
	result, err := r.Query(ctx, modules.Command{Argv: []string{"stat", "--dereference", "--format=%d", folder}})
	if err != nil {
		return disk{}, err
	}
	return disk{folder: folder, device: strings.TrimSpace(string(result.Stdout))}, nil
}

// freeAt returns how many bytes are free on the disk of a folder.
func freeAt(ctx context.Context, r modules.Reader, folder string) (int64, error) {
	result, err := r.Query(ctx, modules.Command{Argv: []string{"df", "--block-size=1", "--output=avail", folder}})
	if err != nil {
		return 0, err
	}
	fields := strings.Fields(string(result.Stdout))
	if len(fields) == 0 {
		return 0, fmt.Errorf("df printed nothing of %s", folder)
	}
	free, err := strconv.ParseInt(fields[len(fields)-1], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("df printed %q", result.Stdout)
	}
	return free, nil
}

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
			faults = append(faults, fmt.Sprintf("%s has the data from before the restore of %s: when nobody needs it any "+
				"more, delete it", folder, at.Format(time.DateOnly)))
		// Without etcd, a restore may go on with it.
		case folder == data+".restored" && restoring.Look(ctx, o.Get, o.View) == nil:
			faults = append(faults, folder+" is left over from a restore that was given up: restore-undo.yml deletes it")
		}
	}
	return faults, nil
}
