package pgbackrest

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// fillsOneOfSeveral reports whether this host fills a repository, and the cluster has more than one.
func (r *Role) fillsOneOfSeveral(v *runner.View) bool {
	return r.fills(v) && (v.Size(group) > 1 || len(r.repositories(v)) > 1)
}

// archivable is the action archivable. It ends the run if a repository has another cluster's backups.
// After the database hosts are replaced, a new repository would otherwise get a backup of the empty
// cluster, and a restore would prefer that backup.
func (r *Role) archivable(ctx context.Context, t *runner.Target) error {
	// The error is left to the action archive, which reports it without ending the run for other hosts.
	has, _ := repo.Read(ctx, t, repo.Of(t.View))
	for _, p := range r.filled(t.View) {
		var err error
		if system := has.Current(p.number); system != "" {
			err = foreign(t.View, askMembers(ctx, t, t.View), p, system)
		} else if has.Of(p.number).Empty() {
			err = refuseUnasked(ctx, t, p)
		}
		if err != nil {
			return modules.Hint(err, runner.EndsForAll)
		}
	}
	return nil
}

// refuseUnasked refuses a new repository if another backup host is missing from the run, unless the
// leader has had its part. Either of them would end the run if the cluster had to be restored first.
func refuseUnasked(ctx context.Context, t *runner.Target, p repository) error {
	others := t.Unreached(t.Group(group))
	if len(others) == 0 || !t.Tagged && reachesLeader(ctx, t.Observer) {
		return nil
	}
	return runner.Refuse("%s is new, and the cluster may have to be restored from %s first. Only a complete run on the leader can tell: run site.yml without --tags and --skip-tags, and include the database hosts",
		p, strings.Join(others, ", "))
}

// reachesLeader reports whether the leader is certain to be in this run.
func reachesLeader(ctx context.Context, o *runner.Observer) bool {
	missing := o.Unreached(o.Group("postgres"))
	if len(missing) == 0 {
		return true
	}
	leader, _ := leading(askMembers(ctx, o, o.View))
	return leader != "" && !slices.Contains(missing, leader)
}
