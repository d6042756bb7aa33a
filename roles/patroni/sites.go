package patroni

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/guard/groups"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/internal/sites"
	"github.com/pgrun/pgrun/runner"
)

// waitsForSite reports whether commits must wait for a replica at another site (the synchronous_site option).
func (r *Role) waitsForSite(v *runner.View) bool {
	layout := sites.Of(v)
	switch {
	case !r.isSynchronous(v) || layout.Crossing() == 0:
		return false
	case r.SynchronousSite != nil:
		return *r.SynchronousSite
	}
	// If etcd survives the loss of any site, for example thanks to a witness at a third site, the cluster is meant to fail
	// over between sites. Patroni can do that only if commits wait for another site.
	return r.SynchronousNodeCount == 0 && layout.KeepsQuorum()
}

// nodeCount resolves synchronous_node_count. Patroni lowers it automatically while fewer replicas are available.
func (r *Role) nodeCount(v *runner.View) int {
	if r.SynchronousNodeCount == 0 && r.waitsForSite(v) {
		return sites.Of(v).Crossing()
	}
	return cmp.Or(r.SynchronousNodeCount, 1)
}

// sharedAtSite is like sharedDigests, but if the hosts are assigned to sites, it also covers the options that determine
// synchronous_node_count.
func (r *Role) sharedAtSite(v *runner.View) rest.Shared {
	shared := r.sharedDigests(postgresSection(v))
	if v.Host.Site != "" {
		shared.Settings = digestOf([]any{shared.Settings, r.SynchronousSite, r.SynchronousNodeCount})
	}
	return shared
}

func (r *Role) validateSynchronousSite(v *runner.View) {
	crossing := sites.Of(v).Crossing()
	switch asked := r.SynchronousSite != nil && *r.SynchronousSite; {
	case !asked:
	case crossing == 0:
		v.Problem("synchronous_site", "needs database hosts at two sites (cluster.site), and each site needs a host that "+
			"is not delayed and is not tagged nofailover, nosync or replicatefrom")
	case !r.isSynchronous(v):
		v.Problem("synchronous_site", "has no effect while synchronous_mode is off (auto means off if no replica can be "+
			"synchronous): set \"synchronous_mode: on\"")
	case r.nodeCount(v) < crossing:
		v.Problem("synchronous_node_count", "%d is too low for synchronous_site, since the leader's own site can have "+
			"that many replicas: set it to %d, or remove the key", r.SynchronousNodeCount, crossing)
	case r.SynchronousModeStrict && crossing > 1:
		v.Warning("synchronous_mode_strict", "does not stop commits when the other sites are lost: "+
			"Patroni then continues with a synchronous replica at the leader's own site")
	}
}

// validateElection warns if Patroni's leader may step down during an etcd leader election. An election can take up to
// twice the election timeout to start, and retry_timeout must leave time for a retry after that.
func (r *Role) validateElection(v *runner.View) {
	if v.Host.Name != v.First("postgres").Name { // once for the cluster
		return
	}
	election, retry := api.TimingOf(v.First("etcd")).ElectionTimeout, r.resolveTiming().RetryTimeout
	if 4*election <= 1000*retry {
		return
	}
	key := "rto"
	if r.RetryTimeout != 0 {
		key = "retry_timeout"
	}
	v.Warning(key, "an election among etcd's sites may take %d ms, more than half of retry_timeout (%d s), so the "+
		"leader may step down during an election: choose a slower patroni.rto preset, or an etcd.election_timeout of "+
		"at most %d ms",
		2*election, retry, 250*retry)
}

// confirmingSites returns each member's site if commits must wait for another site, and nil otherwise.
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

// awaitOtherSite waits for a synchronous replica at another site. Without one, the next run would fail its health
// checks. Patroni makes a new replica synchronous one or two HA loops after it starts streaming.
//
// Bounded: the run goes on after six HA loops.
func (r *Role) awaitOtherSite(ctx context.Context, t *runner.Target) error {
	of := r.confirmingSites(t.View)
	if of == nil || t.Check || rest.Standby(ctx, t, t.View) {
		return nil
	}
	return t.Ensure(ctx, modules.Until{
		Name: "a replica at another site is synchronous", Optional: true,
		Deadline: r.resolveTiming().Loops(6),
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			snapshot := rest.TakeSnapshot(ctx, reader, t.Group("postgres"))
			return of.Unconfirmed(snapshot.Clusters[t.Host.Name], snapshot), nil
		},
	})
}

// siteLossNotes reports, for each site of a multi-site cluster, whether the cluster survives losing it.
func (r *Role) siteLossNotes(v *runner.View) []runner.Note {
	var commits sites.Commits
	if r.isSynchronous(v) {
		commits = sites.Commits{Standbys: r.nodeCount(v), Strict: r.SynchronousModeStrict}
	}
	return sites.Of(v).Losses(commits)
}

// reportSiteLosses prints the siteLossNotes in check mode, on the first member of the run only.
func (r *Role) reportSiteLosses(t *runner.Target) {
	members := t.Group("postgres")
	absent := t.Unreached(members)
	first := slices.IndexFunc(members, func(p runner.Peer) bool { return !slices.Contains(absent, p.Name) })
	if t.Check && first >= 0 && members[first].Name == t.Host.Name {
		for _, loss := range r.siteLossNotes(t.View) {
			t.Measured(loss.Text, loss.Figures)
		}
	}
}

// preferredPriority is the failover_priority at the preferred site; Patroni's default is 1.
// health.Successor reads the tag too, with any version of Patroni.
const preferredPriority = 2

// headStart is how long the other sites wait for the preferred site to bootstrap a new cluster. It must be shorter than
// the lifetime of a host's "no data" announcement, because the preferred site needs that announcement to bootstrap.
const headStart = 30 * time.Second

// preferredSite returns cluster.preferred_site, or "" if the database hosts are at fewer than two sites.
func preferredSite(v *runner.View) string {
	if len(groups.Sites(v, "postgres")) < 2 {
		return ""
	}
	return clusterSection(v).PreferredSite
}

// isAtOtherSite reports whether there is a preferred site and this host is not at it.
func isAtOtherSite(v *runner.View) bool {
	return preferredSite(v) != "" && preferredSite(v) != v.Host.Site
}

// yieldBootstrap waits so that a host at the preferred site wins the race to bootstrap a new cluster.
//
// Bounded: there is no data yet.
func (r *Role) yieldBootstrap(ctx context.Context, t *runner.Target) error {
	if t.Check || !isAtOtherSite(t.View) {
		return nil
	}
	key := []byte(r.asMember().Prefix(t.View) + "initialize")
	return t.Ensure(ctx, modules.Until{
		Name: "the preferred site may bootstrap first", Deadline: headStart, Optional: true,
		For: "the preferred site to bootstrap the cluster",
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			_, made, err := api.Of(t.View, reader.Get).Get(ctx, key)
			if err != nil || made {
				return "", err
			}
			return "no host at " + preferredSite(t.View) + " has started the bootstrap", nil
		},
	})
}

// preferredSiteNotes explains how to move a leader that is not at the preferred site. pgrun never moves the leader
// automatically.
func preferredSiteNotes(v *runner.View, c rest.Cluster) []runner.Note {
	if !isAtOtherSite(v) || c.Leader() != v.Host.Name {
		return nil
	}
	next := advice.Say("no member there can take over now")
	if to := candidateAt(preferredSite(v), v, c); to != "" {
		next = advice.Format("to move it, run `pgrun switchover.yml -e to=%s`", to)
	}
	return []runner.Note{{Subject: "preferred site", Text: advice.Format(
		"the leader %s is at %s, and the preferred site is %s; %s", v.Host.Name, v.Host.Site, preferredSite(v), next)}}
}

// candidateAt returns a member at the site that can become the leader, preferably a synchronous one, or "" if there is
// none.
func candidateAt(site string, v *runner.View, c rest.Cluster) (name string) {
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
