package patroni

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/status/failover"
	"github.com/pgrun/pgrun/runner"
)

// readFailoverSettings returns the inventory's settings, and those that Patroni has loaded.
func (r *Role) readFailoverSettings(ctx context.Context, o *runner.Observer) (wanted, live failover.Settings) {
	timing := r.resolveTiming()
	wanted = failover.Settings{
		TTL: time.Duration(timing.TTL) * time.Second, LoopWait: timing.Loops(1), MaxLag: r.MaximumLagOnFailover,
		IsSynchronous: r.isSynchronous(o.View), IsStrict: r.SynchronousModeStrict,
	}
	return wanted, wanted.ReadLive(ctx, o, member.Paths(o.View).Data)
}

// observeCluster returns this member's view, from which the controller works out the impact.
func (r *Role) observeCluster(
	ctx context.Context, o *runner.Observer, own rest.Node, gate health.Gate, snapshot rest.Snapshot,
) observed.Cluster {
	cluster, readsEtcd := snapshot.Clusters[o.Host.Name]
	wanted, live := r.readFailoverSettings(ctx, o)
	view := observed.Cluster{
		Leader: cluster.Leader(), ReadsEtcd: readsEtcd, Paused: cluster.Pause,
		Synchronous:      live.IsSynchronous && !gate.ModeOff && !cluster.Standby(),
		PromisesFailover: wanted.IsPromised(o.View, cluster.Leader()),
	}
	view.IsStrict = view.Synchronous && live.IsStrict
	if leader := snapshot.Nodes[view.Leader]; leader.TakesWrites() {
		view.BlocksCommits = view.IsStrict && len(leader.Senders) == 0
		view.HasOneCopy = !view.IsStrict && gate.LacksStandby(cluster)
	}
	if snapshot.Silent[view.Leader] != nil {
		lock := failover.ReadLock(ctx, o, r.asMember().Prefix(o.View))
		view.LockLeft, view.IsLockFresh = lock.Left, live.IsFresh(lock)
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
		m := observeMember(p.Name, node, entry)
		m.Barred = live.WhyBarred(entry, view.LockLeft > 0 && !view.IsLockFresh)
		m.Candidate = gate.IsCandidate(entry, cluster, snapshot)
		m.IsDetached = !entry.Streams(snapshot.Senders()) || slices.Contains(gate.Delayed, p.Name)
		view.Members = append(view.Members, m)
	}
	return view
}

func observeMember(name string, node rest.Node, entry rest.Member) observed.Member {
	return observed.Member{
		Name: name, Up: node.Up(), Primary: node.TakesWrites(), StandbyLeader: node.HoldsLock() && !node.TakesWrites(),
		Synchronous: entry.Synchronous(), NoSync: rest.On(entry.Tags["nosync"]),
	}
}

// hangWindow leaves out what Patroni logged while it still worked.
const hangWindow = 15 * time.Second

// observeSilence adds the fault of a Patroni that runs but does not respond, and whether it renews the leader lock.
func (r *Role) observeSilence(
	ctx context.Context, o *runner.Observer, silence failover.Silence, status *runner.Status,
) {
	logged := journald.Quote(ctx, o, conf.Unit, time.Now().Add(-hangWindow))
	// Patroni opens its port only after it has read etcd.
	if strings.Contains(logged, "Failed to get list of machines") && api.Of(o.View, o.Get).Health(ctx) != nil {
		f := runner.Finding{
			Code: fault.EtcdUnreachable, Object: o.Host.Name, Layer: runner.LayerEtcd, Kind: runner.FaultDown, Broken: true,
			Hosts: append([]string{o.Host.Name}, runner.Names(o.Group("etcd"))...),
		}
		status.AddFindings(f.Cure("Patroni on "+o.Host.Name+" waits for etcd",
			advice.Say("start the members of etcd that are down")).Explain("%s", journald.Capitalize(logged)))
		return
	}
	cure := advice.Say("if this lasts, ").RunOn(o.Host.Name, "sudo systemctl restart patroni").
		Say(fmt.Sprintf("; or, if a firewall blocks port %d, open it; list the rules with ", r.RestPort)).
		CommandOn(o.Host.Name, "sudo nft list ruleset")
	status.AddFindings(ownFault(fault.ServiceHangs, runner.FaultDown).Cure("Patroni runs, but does not respond", cure).
		Explain("The request failed: %v. %s", silence.Err, journald.Capitalize(logged)))
	if unit, _ := o.Unit(ctx, conf.Unit); unit != nil {
		silence.Started = unit.Started
	}
	_, live := r.readFailoverSettings(ctx, o)
	readLock := func() failover.Lock { return failover.ReadLock(ctx, o, r.asMember().Prefix(o.View)) }
	if live.IsRenewing(ctx, silence, readLock) {
		record.Add(status, observed.RenewedLock{})
	}
}
