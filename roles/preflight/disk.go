package preflight

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/host/diskfree"
	"github.com/pgrun/pgrun/internal/host/mounts"
	"github.com/pgrun/pgrun/internal/service/alerts"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/status/diskuse"
	"github.com/pgrun/pgrun/runner"
)

// filesystem is df's report on the file system that holds a directory.
type filesystem struct {
	dir, mount            string
	size, used, available int64 // bytes
	noInodes              bool
}

// String returns the mount point, followed by the directory if that differs.
func (f filesystem) String() string {
	if f.dir == f.mount {
		return f.mount
	}
	return fmt.Sprintf("%s (which holds %s)", f.mount, f.dir)
}

// holds reports whether a directory is on this one of the disks. df has followed the links of those that it was given.
func (f filesystem) holds(dir string, disks []filesystem) bool {
	if at := slices.IndexFunc(disks, func(other filesystem) bool { return other.dir == dir }); at >= 0 {
		return disks[at].mount == f.mount
	}
	isAbove := func(f filesystem) bool { return f.mount == "/" || strings.HasPrefix(dir+"/", f.mount+"/") }
	return isAbove(f) &&
		!slices.ContainsFunc(disks, func(other filesystem) bool { return len(other.mount) > len(f.mount) && isAbove(other) })
}

// listFilesystems returns the file systems that hold packages and data, without duplicates.
func listFilesystems(ctx context.Context, o *runner.Observer, more ...string) ([]filesystem, error) {
	df := diskfree.Query{Columns: []diskfree.Column{
		diskfree.Size, diskfree.Used, diskfree.Free, diskfree.Inodes, diskfree.Mount,
	}}
	dirs := slices.Concat([]string{"/", "/var"}, dataDirs(o.View), more)
	for _, dir := range dirs {
		there, err := nearestExisting(ctx, o, dir)
		if err != nil {
			return nil, err
		}
		df.Dirs = append(df.Dirs, there)
	}
	result, err := o.Query(ctx, modules.Command{Argv: df.Argv(), Recall: true})
	if err != nil {
		return nil, err
	}
	disks, err := df.Parse(string(result.Stdout))
	var list []filesystem
	for i, d := range disks {
		if !slices.ContainsFunc(list, func(other filesystem) bool { return other.mount == d.Mount }) {
			list = append(list, filesystem{dirs[i], d.Mount, d.Size, d.Used, d.Free, d.HasNoInodes})
		}
	}
	return list, err
}

// dataDirs returns the data directories of this host's services.
func dataDirs(v *runner.View) []string {
	return lists.FlatMap(v.Host.Claims, func(c runner.Claims) []string { return c.Folders })
}

// nearestExisting returns the directory, or its nearest existing ancestor.
func nearestExisting(ctx context.Context, o *runner.Observer, dir string) (string, error) {
	for dir != "/" {
		there, err := modules.Lookup(ctx, o, dir)
		if err != nil || there != nil {
			return dir, err
		}
		dir = path.Dir(dir)
	}
	return dir, nil
}

// ensureDisk refuses a new host that lacks space for the installation, and an installed host whose disk is full. An
// installed host that is low on space only gets a warning, since this run may be what frees space.
func (r *Role) ensureDisk(ctx context.Context, t *runner.Target) error {
	installed, err := allInstalled(ctx, t)
	if err != nil {
		return err
	}
	if err := runAll(ctx, t, r.diskCheck(installed)); err != nil || !installed {
		return err
	}
	if err := refuseReadOnlyData(ctx, t.Observer); err != nil {
		return err
	}
	wrong, err := r.checkMinDisk(ctx, t.Observer)
	if wrong != "" {
		t.Skip(ctx, "enough disk space", wrong+"; continuing, since the services are already installed")
		t.Warn("%s: free some space before the disk is full", wrong)
	}
	return err
}

// refuseReadOnlyData saves a run from waiting for a server that cannot start.
func refuseReadOnlyData(ctx context.Context, o *runner.Observer) error {
	table, _ := mounts.Read(ctx, o) // without it, the wait finds out
	disks, err := listFilesystems(ctx, o)
	for _, disk := range disks {
		if table[disk.mount].IsReadOnly && dependentAbilities(o.View, disk, disks)&runner.Writes != 0 {
			return explainReadOnly(ctx, o, runner.Finding{}, disk).Refuse()
		}
	}
	return err
}

// diskCheck returns the disk check, which is more lenient if the host's services are already installed.
func (r *Role) diskCheck(installed bool) check {
	if installed {
		return check{"no disk is full", r.refuseFullDisk}
	}
	return check{"enough disk space", r.checkMinDisk}
}

// allInstalled reports whether the services of this host's roles are installed.
func allInstalled(ctx context.Context, t *runner.Target) (bool, error) {
	packages, err := apt.InstalledPackages(ctx, t)
	if err != nil {
		return false, err
	}
	some := false
	for _, c := range t.Host.Claims {
		if len(c.Packages) == 0 {
			continue
		}
		if !packages[c.Packages[0]].Installed() {
			return false, nil
		}
		some = true
	}
	return some, nil
}

func (r *Role) checkMinDisk(ctx context.Context, o *runner.Observer) (string, error) {
	list, err := listFilesystems(ctx, o)
	isShort := lessThan(r.MinDiskMB, fmt.Sprintf("less than preflight.min_disk_mb (%d)", r.MinDiskMB))
	return joinProblems(o.View, list, isShort), err
}

// lessThan returns a function that reports a problem if a file system has less than floor MiB free.
func lessThan(floor int, which string) func(filesystem) string {
	return func(f filesystem) string {
		if f.available>>20 >= int64(floor) {
			return ""
		}
		return fmt.Sprintf("has %d MiB free, %s", f.available>>20, which)
	}
}

// joinProblems applies the given check to each file system, and joins the problems found.
func joinProblems(v *runner.View, list []filesystem, wrong func(filesystem) string) string {
	var all []string
	for _, f := range list {
		if what := wrong(f); what != "" {
			all = append(all, fmt.Sprintf("%s on %s %s", f, v.Host.Name, what))
		}
	}
	return strings.Join(all, "; ")
}

// fullMB is the free space, in MiB, below which a disk counts as full on an installed host: 16 WAL segments, which a
// busy server writes within seconds. PostgreSQL stops when there is no space for the next segment, and so does etcd.
const fullMB = 256

// checkFull reports a file system that is full enough to stop a server or keep it from starting.
func (r *Role) checkFull(f filesystem) string {
	if f.noInodes {
		return "has run out of inodes, so it is full"
	}
	if f.dir == logDir { // a small disk for logs is in order
		return lessThan(1, "so it is full")(f)
	}
	return lessThan(min(fullMB, r.MinDiskMB), "so it is full")(f)
}

// nearlyFull is like checkFull, but also reports usage above the threshold of the Prometheus disk alert. Clusters
// without monitoring would otherwise get no warning.
func (r *Role) nearlyFull(f filesystem) string {
	if what := r.checkFull(f); what != "" {
		return what
	}
	return f.checkShare(alerts.NearlyFull)
}

// checkShare reports a file system of which more than a fraction is in use.
func (f filesystem) checkShare(limit float64) string {
	used := float64(f.used) / float64(max(f.used+f.available, 1)) // as in df, without the reserved blocks
	if used <= limit {
		return ""
	}
	return fmt.Sprintf("is %.0f %% full", used*100)
}

func (r *Role) refuseFullDisk(ctx context.Context, o *runner.Observer) (string, error) {
	list, err := listFilesystems(ctx, o)
	list = slices.DeleteFunc(list, func(f filesystem) bool { return r.checkFull(f) == "" })
	if len(list) == 0 {
		return "", err
	}
	usage := list[len(list)-1].explainUsage(ctx, o)
	return "", runner.Refusing("%s; %s", joinProblems(o.View, list, r.checkFull), usage.What).
		Because("%s", describeHarm(o.View)).Next("%s", usage.Cure).Next("then run again")
}

func (f filesystem) explainUsage(ctx context.Context, o *runner.Observer) diskuse.Usage {
	return diskuse.Explain(ctx, o, diskuse.Disk{Mount: f.mount, Size: f.size, Free: f.available, HasNoInodes: f.noInodes})
}

// describeHarm returns the consequence of a full disk.
func describeHarm(v *runner.View) string {
	if v.Host.In(runner.Backups) {
		return "when the disk of the repository is full, no WAL can be archived, and the disks of the database hosts fill up"
	}
	return "a full disk stops PostgreSQL and etcd"
}
