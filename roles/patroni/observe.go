package patroni

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/internal/observed"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// observeCluster returns this member's view, from which the controller works out the impact.
func (r *Role) observeCluster(
	ctx context.Context, o *runner.Observer, own rest.Node, gate health.Gate, snapshot rest.Snapshot,
) observed.Cluster {
	cluster, readsEtcd := snapshot.Clusters[o.Host.Name]
	view := observed.Cluster{
		Leader: cluster.Leader(), ReadsEtcd: readsEtcd, Paused: cluster.Pause,
		Synchronous: gate.Synchronous && !gate.ModeOff && !cluster.Standby(),
	}
	for _, p := range o.Group("postgres") {
		node, responds := snapshot.Nodes[p.Name]
		if p.Name == o.Host.Name {
			node, responds = own, true
		}
		if !responds {
			continue
		}
		entry, _ := cluster.Member(p.Name)
		view.Members = append(view.Members, observed.Member{
			Name: p.Name, Up: node.Up(), Primary: node.TakesWrites(), StandbyLeader: node.HoldsLock() && !node.TakesWrites(),
			Candidate: gate.IsCandidate(entry, cluster, snapshot), Synchronous: entry.Synchronous(),
		})
	}
	if view.Leader != "" && snapshot.Silent[view.Leader] != nil {
		view.LockLeft = r.readLockTime(ctx, o)
	}
	return view
}

// readLockTime returns when the leader lock expires, or 0 if etcd does not tell at once.
func (r *Role) readLockTime(ctx context.Context, o *runner.Observer) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	etcd := api.Of(o.View, o.Get)
	if local, runsHere := api.PublishedBy(o.Host); runsHere { // the leader's host may have the first member
		etcd = api.New(o.Get, local.Client)
	}
	key, found, _ := etcd.Glance(ctx, []byte(r.asMember().Prefix(o.View)+"leader"))
	if !found {
		return 0
	}
	left, _ := etcd.TimeToLive(ctx, key.Lease)
	return left
}
