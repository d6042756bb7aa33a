package patroni

import (
	"cmp"
	"context"
	"time"

	"github.com/pgrun/pgrun/modules"
	etcd "github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/internal/sites"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// waitsForSite decides synchronous_site. A witness at a third site is there for a failover to another
// site, and Patroni promotes a member there only if commits have waited for one.
func (r *Role) waitsForSite(v *runner.View) bool {
	layout := sites.Of(v)
	switch {
	case !r.waitsForStandby(v) || layout.Crossing() == 0:
		return false
	case r.SynchronousSite != nil:
		return *r.SynchronousSite
	}
	return r.SynchronousNodeCount == 0 && layout.KeepsQuorum()
}

// nodeCount decides synchronous_node_count. Patroni lowers it by itself while it has fewer standbys.
func (r *Role) nodeCount(v *runner.View) int {
	if r.SynchronousNodeCount == 0 && r.waitsForSite(v) {
		return sites.Of(v).Crossing()
	}
	return cmp.Or(r.SynchronousNodeCount, 1)
}

// sharedAtSite is shared with the keys from which nodeCount follows, where hosts have sites.
func (r *Role) sharedAtSite(v *runner.View) rest.Shared {
	shared := r.shared(postgresSection(v))
	if v.Host.Site != "" {
		shared.Settings = digest([]any{shared.Settings, r.SynchronousSite, r.SynchronousNodeCount})
	}
	return shared
}

func (r *Role) validateSynchronousSite(v *runner.View) {
	crossing := sites.Of(v).Crossing()
	switch asked := r.SynchronousSite != nil && *r.SynchronousSite; {
	case !asked:
	case crossing == 0:
		v.Problem("synchronous_site", "needs database hosts at two sites (cluster.site), "+
			"each with one that has no delay and none of the tags nofailover, nosync and replicatefrom")
	case !r.waitsForStandby(v):
		v.Problem("synchronous_site", "has no meaning while synchronous_mode is off "+
			"(auto is, with fewer than three hosts): write synchronous_mode: on")
	case r.nodeCount(v) < crossing:
		v.Problem("synchronous_node_count", "%d is too low for synchronous_site, since the leader's own site can have "+
			"so many standbys: write %d, or leave the key out", r.SynchronousNodeCount, crossing)
	case r.SynchronousModeStrict && crossing > 1:
		v.Warning("synchronous_mode_strict", "does not stop commits when the other sites are lost: "+
			"Patroni then goes on with a standby at the leader's own site")
	}
}

// validateElection warns of a leader that may step down because etcd elects its own. An election begins
// within twice the timeout, and must leave time for a second try.
func (r *Role) validateElection(v *runner.View) {
	if v.Host.Name != v.First("postgres").Name { // once for the cluster
		return
	}
	election, retry := etcd.TimingOf(v.First("etcd")).ElectionTimeout, r.timing().RetryTimeout
	if 4*election <= 1000*retry {
		return
	}
	key := "rto"
	if r.RetryTimeout != 0 {
		key = "retry_timeout"
	}
	v.Warning(key, "an election among etcd's sites may take %d ms, more than half of retry_timeout (%d s), so the "+
		"leader may step down during one: choose a longer rto, or an etcd.election_timeout of at most %d ms",
		2*election, retry, 250*retry)
}

// confirmingSites returns each member's site if commits must wait for another one, else nil.
func (r *Role) confirmingSites(v *runner.View) health.Sites {
	if !r.waitsForSite(v) {
		return nil
	}
	of := health.Sites{}
	for p := range v.Each("postgres") {
		of[p.Name] = p.Site
	}
	return of
}

// verifyWithSites is the action verify. Patroni takes a new replica for a standby a loop or two after it
// streams, and the gates of the next run ask for one at another site.
func (r *Role) verifyWithSites(ctx context.Context, t *runner.Target) error {
	if err := r.verify(ctx, t); err != nil {
		return err
	}
	of := r.confirmingSites(t.View)
	if of == nil || t.Check {
		return nil
	}
	return t.Ensure(ctx, modules.Until{
		Name: "a standby at another site is synchronous", Optional: true,
		Deadline: 6 * time.Duration(r.timing().LoopWait) * time.Second,
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			snapshot := rest.TakeSnapshot(ctx, reader, t.Group("postgres"))
			return of.Unconfirmed(snapshot.Clusters[t.Host.Name], snapshot), nil
		},
	})
}
