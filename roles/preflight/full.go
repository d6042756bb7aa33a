package preflight

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/roles/pgmonitor/alerts"
	"github.com/pgrun/pgrun/runner"
)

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
	return status, err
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
