package diagnosis

import (
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/runner"
)

// adviseFailover offers failover.yml with the first fault that keeps the leader from serving while it renews its lock.
// Patroni replaces no such leader, and a switchover would need its help.
func (v views) adviseFailover(faults []Fault, writes runner.Verdict) {
	view := v.bestView()
	if writes.State == VerdictYes || !v.hasSuccessor(view) {
		return
	}
	i := slices.IndexFunc(faults, func(f Fault) bool { return v.disablesLeader(f, view.Leader, writes) })
	if i >= 0 {
		faults[i].addAdvice(advice.Say("or, to promote a replica in place of "+view.Leader+", ").
			Run("failover.yml", "-e", "from="+view.Leader))
	}
}

// disablesLeader reports whether a fault keeps clients from the leader, and would not follow them to another member.
func (v views) disablesLeader(f Fault, leader string, writes runner.Verdict) bool {
	cause := f.Cause
	switch {
	case codes(fault.PacketLoss, fault.PostgresHangs, fault.DiskStalled).has(cause):
		return cause.Host == leader
	case writes.State != VerdictNo:
		return false
	case join(silentPatroni(), stoppedService().of(rolePgBouncer)).with(fault.SessionsStuck).has(cause):
		return cause.Host == leader
	case v.renewer != leader && v.isIsolated(leader): // its lock expires
		return false
	}
	isToLeader := func(e runner.Event) bool { return e.Finding.Link.To == leader && e.Finding.Link.Port != 0 }
	return cause.Finding.Layer == runner.LayerNetwork && (isToLeader(cause) || slices.ContainsFunc(f.Effects, isToLeader))
}

// hasSuccessor reports whether a replica could replace the holder of the lock. It need not stream, since the leader may
// be what keeps it from streaming.
func (v views) hasSuccessor(view observed.Cluster) bool {
	isStandby := slices.ContainsFunc(view.Members, func(m observed.Member) bool { return m.StandbyLeader })
	if view.Leader == "" || !view.ReadsEtcd || view.Paused || isStandby ||
		slices.Equal(v.layout.Balancers, []string{view.Leader}) {
		return false
	}
	return slices.ContainsFunc(view.Members, func(m observed.Member) bool {
		isUnreachable := func(host string) bool { return slices.Contains(v.balancers[host].Unreachable, m.Name) }
		return m.Name != view.Leader && m.Up && isEligible(view, m) && v.whyStopped(m.Name, runner.Failover) == "" &&
			v.whyDamaged(m.Name) == "" && !slices.ContainsFunc(v.layout.Balancers, isUnreachable)
	})
}
