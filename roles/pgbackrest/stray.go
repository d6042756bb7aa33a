package pgbackrest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// strayToo adds to the status that the archive has a newer timeline than the leader: another server
// was promoted, and could not ask etcd who leads. Members that start follow the newest timeline. In
// the end none could start.
//
// If the archive is of another cluster, the status says only that. After all database hosts were
// replaced, any other advice could cost the only copy of the data.
func (r *Role) strayToo(show func(context.Context, *runner.Observer) (runner.Status, error)) func(context.Context, *runner.Observer) (runner.Status, error) {
	return func(ctx context.Context, o *runner.Observer) (runner.Status, error) {
		status, wrong := show(ctx, o)
		if !r.fills(o.View) {
			return status, wrong
		}
		has, err := repo.Read(ctx, o, repo.Of(o.View))
		if err != nil {
			return status, cmp.Or(wrong, err)
		}
		members := askMembers(ctx, o, o.View)
		for _, p := range r.filled(o.View) {
			if err := foreign(o.View, members, p, has.Current(p.number)); err != nil {
				return runner.Status{Facts: status.Facts, Causes: []string{err.Error()}}, nil
			}
		}
		if leader, on := leading(members); wrong == nil && on > 0 && newest(has) > on {
			status.Faults = append(status.Faults, fmt.Sprintf("the archive has timeline %d, and %s leads on %d: another server was promoted. Members that start follow the newest timeline, and fail, so restart none before this is mended: "+
				"run `patronictl -c /etc/patroni/config.yml switchover` as root on %[2]s, which begins a newer timeline. If no replica is left to take over, move the timeline aside: "+
				"%08[1]X* in pg_wal on the database hosts, and in archive/%[4]s of the repository", newest(has), leader, on, o.Cluster))
		}
		return status, wrong
	}
}

// leading returns who leads, and on which timeline; 0 if nobody does.
func leading(members rest.Snapshot) (leader string, timeline int) {
	for name, n := range members.Nodes {
		if n.TakesWrites() && n.Up() && n.Timeline > timeline {
			leader, timeline = name, n.Timeline
		}
	}
	return leader, timeline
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
