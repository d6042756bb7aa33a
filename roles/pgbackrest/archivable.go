package pgbackrest

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// fillsOneOfSeveral reports whether this host fills a repository, and the cluster has more than one.
func (r *Role) fillsOneOfSeveral(v *runner.View) bool {
	return r.fills(v) && len(r.repositories(v)) > 1
}

// archivable is the action archivable. It ends the run before any repository is made if one has another
// cluster's backups. On replaced database hosts, a new repository would get a backup of the empty
// cluster, and a restore would prefer that backup.
func (r *Role) archivable(ctx context.Context, t *runner.Target) error {
	// The action archive reports a repository that cannot be read, and does not end the run for other hosts.
	has, _ := repo.Read(ctx, t, repo.Of(t.View))
	for _, p := range r.filled(t.View) {
		var err error
		if system := has.Current(p.number); system != "" {
			err = foreign(ctx, t, t, p, system)
		} else if has.Of(p.number).Empty() {
			err = refuseUnasked(ctx, t, p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// refuseUnasked refuses a new repository if the run lacks both another backup host and the leader.
// Either of them would end the run if the cluster had to be restored first.
func refuseUnasked(ctx context.Context, t *runner.Target, p repository) error {
	others := t.Unreached(t.Group(group))
	if len(others) == 0 {
		return nil
	}
	leader, _ := leading(ctx, t.Observer)
	if !slices.Contains(t.Unreached(t.Group("postgres")), leader) {
		return nil
	}
	return runner.Refuse("%s is new, and the cluster may have to be restored from %s first. pgrun cannot tell without the leader: run site.yml again with %s",
		p, strings.Join(others, ", "), leader)
}
