package preflight

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/pgmonitor/alerts"
	"github.com/pgrun/pgrun/runner"
)

// filesystem is what df says of where a folder lies.
type filesystem struct {
	folder, mount   string
	size, available int64 // bytes
}

// String names the file system as an operator looks for it.
func (f filesystem) String() string {
	if f.folder == f.mount {
		return f.mount
	}
	return fmt.Sprintf("%s (which holds %s)", f.mount, f.folder)
}

// filesystems are those where packages and data go, each once.
func filesystems(ctx context.Context, o *runner.Observer) ([]filesystem, error) {
	argv := []string{"df", "--block-size=1", "--output=size,avail,target"}
	folders := append([]string{"/", "/var"}, dataDirs(o.View)...)
	for _, folder := range folders {
		there, err := nearest(ctx, o, folder)
		if err != nil {
			return nil, err
		}
		argv = append(argv, there)
	}
	result, err := o.Query(ctx, modules.Command{Argv: argv, Recall: true})
	if err != nil {
		return nil, err
	}
	return parseDF(string(result.Stdout), folders)
}

// dataDirs are where services of this host keep their data.
func dataDirs(v *runner.View) []string {
	var list []string
	for _, c := range v.Host.Claims {
		list = append(list, c.Folders...)
	}
	return list
}

// nearest returns the folder, or what is there of the way to it.
func nearest(ctx context.Context, o *runner.Observer, folder string) (string, error) {
	for folder != "/" {
		there, err := modules.Lookup(ctx, o, folder)
		if err != nil || there != nil {
			return folder, err
		}
		folder = path.Dir(folder)
	}
	return folder, nil
}

// parseDF reads df's table: a heading, and then a line for each folder.
func parseDF(text string, folders []string) ([]filesystem, error) {
	var list []filesystem
	lines := strings.Split(strings.TrimSpace(text), "\n")
	if len(lines) != len(folders)+1 {
		return nil, fmt.Errorf("df printed %q for %q", text, folders)
	}
	for i, folder := range folders {
		line := lines[i+1]
		fields := strings.Fields(line)
		if len(fields) < 3 {
			return nil, fmt.Errorf("df printed %q", line)
		}
		size, err := strconv.ParseInt(fields[0], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("df printed %q", line)
		}
		available, err := strconv.ParseInt(fields[1], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("df printed %q", line)
		}
		f := filesystem{folder: folder, mount: strings.Join(fields[2:], " "), size: size, available: available}
		if !slices.ContainsFunc(list, func(other filesystem) bool { return other.mount == f.mount }) {
			list = append(list, f)
		}
	}
	return list, nil
}

// ensureDisk refuses a host without room for what is to be installed, and one
// that serves and whose disk is full. One that serves with little room is only
// told of: this run may be what makes room.
func (r *Role) ensureDisk(ctx context.Context, t *runner.Target) error {
	installed, err := allInstalled(ctx, t)
	if err != nil {
		return err
	}
	if err := all(ctx, t, r.room(installed)); err != nil || !installed {
		return err
	}
	wrong, err := r.disk(ctx, t.Observer)
	if wrong != "" {
		t.Skip(ctx, "enough disk space", wrong+"; what is installed here goes on")
		t.Warn("%s: make room before it is full", wrong)
	}
	return err
}

// room is the check of the disks, for a host whose services are installed or are not.
func (r *Role) room(installed bool) check {
	if installed {
		return check{"no disk is full", r.fullDisk}
	}
	return check{"enough disk space", r.disk}
}

// allInstalled reports whether the services of this host's roles are there.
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

func (r *Role) disk(ctx context.Context, o *runner.Observer) (string, error) {
	return short(ctx, o, lessThan(r.MinDiskMB, fmt.Sprintf("less than preflight.min_disk_mb (%d)", r.MinDiskMB)))
}

// lessThan finds a file system with less free space than so many MiB.
func lessThan(floor int, which string) func(filesystem) string {
	return func(f filesystem) string {
		if f.available>>20 >= int64(floor) {
			return ""
		}
		return fmt.Sprintf("has %d MiB free, %s", f.available>>20, which)
	}
}

// short names the file systems of which wrong says something.
func short(ctx context.Context, o *runner.Observer, wrong func(filesystem) string) (string, error) {
	list, err := filesystems(ctx, o)
	if err != nil {
		return "", err
	}
	var all []string
	for _, f := range list {
		if what := wrong(f); what != "" {
			all = append(all, fmt.Sprintf("%s on %s %s", f, o.Host.Name, what))
		}
	}
	return strings.Join(all, "; "), nil
}

func (r *Role) roomForUpgrade(ctx context.Context, o *runner.Observer) (string, error) {
	list, err := filesystems(ctx, o)
	if err != nil {
		return "", err
	}
	var wrong []string
	for _, f := range list {
		if f.available*100 < f.size*int64(r.UpgradeFreePercent) {
			wrong = append(wrong, fmt.Sprintf("%s is %d %% free, less than preflight.upgrade_free_percent (%d)", f, f.available*100/max(f.size, 1), r.UpgradeFreePercent))
		}
	}
	return strings.Join(wrong, "; "), nil
}

// fullMB is how little free space, in MiB, makes a disk full for a host that
// serves: 16 segments of WAL, which a busy server writes within seconds. When
// there is no room for the next one PostgreSQL stops, and so does etcd.
const fullMB = 256

// full is what stops a server that runs, or keeps it from starting.
func (r *Role) full(f filesystem) string {
	return lessThan(min(fullMB, r.MinDiskMB), "so it is full")(f)
}

// nearlyFull finds also what an alert tells of, since not every cluster has a
// monitor host.
func (r *Role) nearlyFull(f filesystem) string {
	if what := r.full(f); what != "" {
		return what
	}
	used := 1 - float64(f.available)/float64(max(f.size, 1))
	if used <= alerts.NearlyFull {
		return ""
	}
	return fmt.Sprintf("is %.0f %% full", used*100)
}

func (r *Role) fullDisk(ctx context.Context, o *runner.Observer) (string, error) {
	wrong, err := short(ctx, o, r.full)
	if wrong != "" {
		return "", wayOut(o.View, wrong).Next("then run again")
	}
	return "", err
}

// status tells of disks only. Other services may be down because of them.
func (r *Role) status(ctx context.Context, o *runner.Observer) (status runner.Status, err error) {
	tell := r.nearlyFull
	if o.HasMonitor() { // an alert says so
		tell = r.full
	}
	wrong, err := short(ctx, o, tell)
	if wrong != "" {
		status.Causes = []string{wayOut(o.View, wrong).Error()}
	}
	unusable, unread := program.Faults(ctx, o)
	status.Causes = append(status.Causes, unusable...)
	return status, errors.Join(err, unread)
}

// wayOut says what a full disk leads to, and how to make room.
func wayOut(v *runner.View, wrong string) *runner.Refusal {
	full := runner.Refusing("%s", wrong).
		Next("make room: `du -xah MOUNTPOINT | sort -h | tail -n 20` shows what fills it")
	if v.Host.In("backup") {
		return full.Because("when the disk of the repository is full, no WAL can be archived, "+
			"and the disks of the database hosts fill up").
			Next("if it is the repository, make the disk bigger").
			Next("or delete the oldest full backup and those that depend on it: "+
				"`pgbackrest expire --stanza=%[1]s --set=LABEL` as postgres "+
				"(`pgbackrest info --stanza=%[1]s` lists them)", v.Cluster)
	}
	return full.Because("a full disk stops PostgreSQL and etcd").
		Next("WAL is kept by slots that nobody reads (pg_replication_slots) and by an archive_command " +
			"that fails (pg_stat_archiver): repair those, and remove nothing in pg_wal by hand")
}
