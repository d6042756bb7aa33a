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
	return r.fills(v) && len(r.repositories(v)) > 1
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
			err = foreign(ctx, t, t, p, system)
		} else if has.Of(p.number).Empty() {
			err = refuseUnasked(ctx, t, p)
		}
		if err != nil {
			return modules.Hint(err, runner.EndsForAll)
		}
	}
	return nil
}

// refuseUnasked refuses a new repository if the leader and another backup host are both missing from the run.
// Either of them would end the run if the cluster had to be restored first.
func refuseUnasked(ctx context.Context, t *runner.Target, p repository) error {
	others, members := t.Unreached(t.Group(group)), t.Unreached(t.Group("postgres"))
	if len(others) == 0 || len(members) == 0 {
		return nil
	}
	if leader, _ := leading(ctx, t.Observer); leader != "" && !slices.Contains(members, leader) {
		return nil
	}
	return runner.Refuse("%s is new, and the cluster may have to be restored from %s first. pgrun cannot tell without the leader: run site.yml again and include the database hosts",
		p, strings.Join(others, ", "))
}
