package status

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// Members asks Patroni on all database hosts.
func Members(ctx context.Context, r modules.Reader, v *runner.View) rest.Snapshot {
	return rest.TakeSnapshot(ctx, pki.FolderOf(v).Reader(r), v.Group("postgres"))
}

// Leader returns who takes writes, and on which timeline; 0 if nobody does.
func Leader(members rest.Snapshot) (leader string, timeline int) {
	for name, n := range members.Nodes {
		if n.TakesWrites() && n.Up() && n.Timeline > timeline {
			leader, timeline = name, n.Timeline
		}
	}
	return leader, timeline
}

// RefuseOtherCluster refuses a repository that archives another system identifier under this name. Until
// that is settled, PostgreSQL keeps its WAL.
func RefuseOtherCluster(v *runner.View, members rest.Snapshot, repository fmt.Stringer, archived string) error {
	for _, n := range members.Nodes {
		if n.System != "" && archived != "" && n.System != archived {
			return runner.Refusing("%s has backups of another cluster under the name %s "+
				"(its data is %s, and this cluster's is %s)", repository, v.Cluster, archived, n.System).
				Next("if this cluster is to have the data of those backups, run `pgrun restore.yml -e latest=true`").
				Next("or, if nobody needs them, move the folders archive/%s and backup/%[1]s of the repository away", v.Cluster)
		}
	}
	return nil
}

// timelines tells that the archive is of another cluster, or has a newer timeline than the leader: another
// server was promoted, and could not ask etcd who leads. In the end no member could start.
func (h Host) timelines(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if len(h.Filled) == 0 || rest.Standby(ctx, o, o.View) {
		return status, nil
	}
	members := Members(ctx, o, o.View) // others ask the repositories meanwhile
	has, err := repo.Read(ctx, o, repo.Of(o.View))
	if err != nil {
		return status, err
	}
	for _, p := range h.Filled {
		if other := RefuseOtherCluster(o.View, members, p, has.Current(p.Number)); other != nil {
			return runner.Status{Causes: []string{other.Error()}}, nil
		}
	}
	if leader, on := Leader(members); on > 0 && newest(has) > on {
		status.Faults = []string{fmt.Sprintf("the archive has timeline %d, and %s leads on %d: another server was promoted. "+
			"Members that start follow the newest timeline, and fail, so restart none before this is mended: "+
			"run `patronictl -c /etc/patroni/config.yml switchover` as root on %[2]s, which begins a newer timeline. "+
			"If no replica is left to take over, move the timeline aside: "+
			"%08[1]X* in pg_wal on the database hosts, and in archive/%[4]s of the repository",
			newest(has), leader, on, o.Cluster)}
	}
	return status, nil
}

// newest returns the newest timeline of which the archive has a whole segment. Timelines that the
// cluster had before an upgrade to another major version do not count.
func newest(has repo.Stanza) (timeline int) {
	for _, a := range has.Archive {
		of := slices.IndexFunc(has.Systems, func(s repo.System) bool { return s.Place == a.Database })
		if of < 0 || has.Systems[of].Identifier.String() != has.Current(a.Database.Repository) || len(a.Max) < 8 {
			continue
		}
		if n, err := strconv.ParseInt(a.Max[:8], 16, 64); err == nil {
			timeline = max(timeline, int(n))
		}
	}
	return timeline
}

// droppedWAL says what the alert WALDropped says where there is a monitor host.
func (h Host) droppedWAL(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if o.HasMonitor() || !o.Host.In("postgres") {
		return status, nil
	}
	text, err := o.ReadFile(ctx, h.Dropped, modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return status, nil
	}
	if err != nil {
		return status, err
	}
	var seconds int64
	_, value, _ := strings.Cut(string(text), "\n"+backup.DroppedMetric+" ")
	if _, err = fmt.Sscan(value, &seconds); seconds != 0 {
		status.Faults = h.since(ctx, o, time.Unix(seconds, 0))
	}
	return status, err
}

// since tells of each repository that has no backup since WAL was dropped. From a later backup, a
// restore passes the hole. Hosts that take the backups say themselves which ones do not answer.
func (h Host) since(ctx context.Context, o *runner.Observer, at time.Time) (faults []string) {
	has, failed := repo.Read(ctx, o, repo.Of(o.View))
	for _, p := range h.Repositories {
		unread := failed
		if state := has.Of(p.Number); state.Number == p.Number {
			unread = state.Err()
		}
		last, there := has.Last(p.Number)
		switch {
		case unread != nil && len(h.Filled) > 0:
		case unread != nil:
			faults = append(faults, fmt.Sprintf("WAL was dropped at %s, and whether %s has a later backup cannot be seen: %v",
				minute(at), p, unread))
		case !there || last.End().Before(at):
			faults = append(faults, fmt.Sprintf("WAL was dropped at %s, and there is no later backup in %s: "+
				"a restore from there cannot reach every moment since. "+
				"See that the repository can be reached and its disk has room, and run backup.yml", minute(at), p))
		}
	}
	return faults
}
