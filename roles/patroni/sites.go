package patroni

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd/api"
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
	election, retry := api.TimingOf(v.First("etcd")).ElectionTimeout, r.timing().RetryTimeout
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

// awaitOtherSite waits for a synchronous standby at another site, which the gates of the next run ask for.
// Patroni takes a new replica for one a loop or two after it streams.
func (r *Role) awaitOtherSite(ctx context.Context, t *runner.Target) error {
	of := r.confirmingSites(t.View)
	if of == nil || t.Check || rest.Standby(ctx, t, t.View) {
		return nil
	}
	return t.Ensure(ctx, modules.Until{
		Name: "a standby at another site is synchronous", Optional: true,
		Deadline: r.timing().Loops(6),
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			snapshot := rest.TakeSnapshot(ctx, reader, t.Group("postgres"))
			return of.Unconfirmed(snapshot.Clusters[t.Host.Name], snapshot), nil
		},
	})
}

// losses says for each of several sites whether the cluster survives its loss.
func (r *Role) losses(v *runner.View) []runner.Note {
	var commits sites.Commits
	if r.waitsForStandby(v) {
		commits = sites.Commits{Standbys: r.nodeCount(v), Strict: r.SynchronousModeStrict}
	}
	return sites.Of(v).Losses(commits)
}

// tellLosses has the first member of a run in check mode tell of the sites.
func (r *Role) tellLosses(t *runner.Target) {
	members := t.Group("postgres")
	absent := t.Unreached(members)
	first := slices.IndexFunc(members, func(p runner.Peer) bool { return !slices.Contains(absent, p.Name) })
	if t.Check && first >= 0 && members[first].Name == t.Host.Name {
		for _, loss := range r.losses(t.View) {
			t.Measured(loss.Text, loss.Figures)
		}
	}
}

// preferredPriority is the failover_priority at the preferred site; Patroni's default is 1.
// health.Successor reads the tag too, with any version of Patroni.
const preferredPriority = 2

// headStart is how long the preferred site has to bootstrap a new cluster. It is shorter than the
// life of this host's announcement that it holds no data, which the hosts there need.
const headStart = 30 * time.Second

// preferredSite returns cluster.preferred_site, and "" if there is no choice among sites.
func preferredSite(v *runner.View) string {
	if len(cluster.Sites(v, "postgres")) < 2 {
		return ""
	}
	return clusterSection(v).PreferredSite
}

// elsewhere reports whether there is a preferred site, and this host is not at it.
func elsewhere(v *runner.View) bool { return preferredSite(v) != "" && preferredSite(v) != v.Host.Site }

// yieldBootstrap lets a host at the preferred site win the race for a new cluster.
func (r *Role) yieldBootstrap(ctx context.Context, t *runner.Target) error {
	if t.Check || !elsewhere(t.View) {
		return nil
	}
	key := []byte(r.member().Prefix(t.View) + "initialize")
	return t.Ensure(ctx, modules.Until{
		Name: "the preferred site may bootstrap first", Deadline: headStart, Optional: true,
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			_, made, err := api.Of(t.View, reader.Get).Get(ctx, key)
			if err != nil || made {
				return "", err
			}
			return "no host at " + preferredSite(t.View) + " has begun", nil
		},
	})
}

// misplaced tells how a leader that is not at the preferred site gets there. pgrun never moves it unasked.
func misplaced(v *runner.View, c rest.Cluster) []runner.Note {
	if !elsewhere(v) || c.Leader() != v.Host.Name {
		return nil
	}
	advice := "no member there can take over now"
	if to := heirAt(preferredSite(v), v, c); to != "" {
		advice = "`pgrun switchover.yml -e to=" + to + "` moves it"
	}
	return []runner.Note{{Subject: "preferred site", Text: fmt.Sprintf(
		"the leader %s is at %s, and the preferred site is %s: %s", v.Host.Name, v.Host.Site, preferredSite(v), advice)}}
}

// heirAt names a member at a site that may lead, rather a synchronous one; "" if there is none.
func heirAt(site string, v *runner.View, c rest.Cluster) (name string) {
	for p := range v.Each("postgres") {
		switch m, known := c.Member(p.Name); {
		case !known || p.Site != site || rest.On(m.Tags["nofailover"]):
		case m.Synchronous():
			return p.Name
		default:
			name = cmp.Or(name, p.Name)
		}
	}
	return name
}
