package patroni

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/roles/patroni/internal/sites"
	"github.com/pgrun/pgrun/runner"
)

// losses says for each of several sites whether the cluster survives its loss.
func (r *Role) losses(v *runner.View) []runner.Note {
	var commits sites.Commits
	if r.waitsForStandby(v) {
		commits = sites.Commits{Standbys: r.nodeCount(v), Strict: r.SynchronousModeStrict}
	}
	return sites.Of(v).Losses(commits)
}

// statusWithSites is the action status. Every member tells of the sites, since any may be out of reach.
func (r *Role) statusWithSites(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	status, err := r.status(ctx, o)
	if sites.Of(o.View).Several() {
		status.Add("site", o.Host.Site)
	}
	status.Notes = append(r.losses(o.View), status.Notes...)
	return status, err
}

// check is the action check. In check mode the first member of the run also tells of the sites.
func (r *Role) check(ctx context.Context, t *runner.Target) error {
	members := t.Group("postgres")
	absent := t.Unreached(members)
	first := slices.IndexFunc(members, func(p runner.Peer) bool { return !slices.Contains(absent, p.Name) })
	if t.Check && first >= 0 && members[first].Name == t.Host.Name {
		for _, loss := range r.losses(t.View) {
			t.Measured(loss.Text, loss.Figures)
		}
	}
	return r.members(ctx, t)
}
