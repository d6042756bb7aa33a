package diagnosis

import (
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/runner"
)

// explainLostLeader is for a lock whose holder does not respond. It announces a failover only if one will come.
func (v views) explainLostLeader(view observed.Cluster) runner.Verdict {
	canBePromoted := func(m observed.Member) bool { return m.Name != view.Leader && m.Up && isEligible(view, m) }
	seconds := int(view.LockLeft / time.Second)
	switch {
	case view.Paused:
		return no("the leader %s is lost, and Patroni is paused", view.Leader)
	case !slices.ContainsFunc(view.Members, canBePromoted):
		return no("the leader %s is lost, and no replica can take over%s", view.Leader, describeBars(view, view.Leader))
	case view.LockLeft <= 0 || view.IsLockFresh && v.mayRenewLock(view.Leader):
		return no("the leader %s does not respond; a failover follows only if it stops renewing its lock", view.Leader)
	}
	verdict := no("a failover is under way; the lock of %s expires in %d s", view.Leader, seconds)
	verdict.LockSeconds = seconds
	return verdict
}

// mayRenewLock reports whether a silent member's Patroni may still be running.
func (v views) mayRenewLock(host string) bool {
	return v.mayRun(rolePatroni, host) || slices.ContainsFunc(v.faults, func(e runner.Event) bool {
		return e.Host == host && silentPatroni().with(fault.HostHung).has(e)
	})
}

func silentPatroni() group { return codes(fault.ServiceHangs).of(rolePatroni) }

// assessSilentLeader is for a leader that renews its lock, while its REST API does not respond.
func (v views) assessSilentLeader() runner.Verdict {
	if v.isDroppedByBalancers(v.renewer) {
		return no("%s is still the leader, but the balancers cannot check it, and no failover will come", v.renewer)
	}
	return unknown("%s is still the leader, but its REST API does not respond, and no failover will come", v.renewer)
}

func (v views) isDroppedByBalancers(leader string) bool {
	return len(v.balancers) > 0 && !slices.ContainsFunc(v.layout.Balancers, func(host string) bool {
		return slices.Contains(v.balancers[host].Writes, leader)
	})
}

// explainNoRoute is for a balancer that sends clients to none of the servers, although they run.
func (v views) explainNoRoute(balancer string, ability runner.Ability, servers []string) runner.Verdict {
	isFailedCheck := func(e runner.Event) bool {
		f := e.Finding
		return e.Host == balancer && (f.Link.To == servers[0] || f.Code == fault.BalancerTLSFailed && f.Object == servers[0])
	}
	if ability == runner.Writes && slices.ContainsFunc(v.faults, isFailedCheck) {
		return no("%s is still the leader, but %s cannot check it, and no failover will come", servers[0], balancer)
	}
	return no("%s sends no clients to %s", balancer, joinHosts(servers))
}

// urgeRestart removes the advice to wait for a silent leader that gets no clients, since that outage does not end by
// itself. A leader that still gets clients may only be busy.
func (v views) urgeRestart(e *runner.Event) {
	cure := e.Finding.Advice()
	restart := slices.IndexFunc(cure, func(p advice.Part) bool { return p.Shell != "" })
	if e.Host != v.renewer || !silentPatroni().has(*e) || restart < 0 || !v.isDroppedByBalancers(e.Host) {
		return
	}
	setCure(e, "Patroni renews the leader lock, but its REST API does not respond", e.Finding.Why.String(),
		advice.RunOn(e.Host, cure[restart].Shell).Add(cure[restart+1:]))
}
