package control

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

// maxSettingsBytes limits the settings that a host reports, so that they fit in a frame to another host.
const maxSettingsBytes = 128 << 10

// sideReporters picks the hosts that report whether their cluster accepts writes. It covers each pair of source and
// standby clusters that are both in the run.
func (r *run) sideReporters() (reporters []*link) {
	clusters := r.byCluster(r.plan.Hosts)
	for cluster, hosts := range clusters {
		if partner := r.plan.fleet.partners[cluster]; partner == "" || len(clusters[partner]) == 0 {
			continue
		}
		links := slices.DeleteFunc(r.activeLinks(hosts), func(l *link) bool {
			return r.plan.setups[l.host].TasksOnly || r.plan.isInvited(l.host)
		})
		// Query all database hosts. If there are none, query one other host.
		members := slices.DeleteFunc(slices.Clone(links), func(l *link) bool {
			return !r.plan.fleet.byName[l.host].peer.In("postgres")
		})
		if len(members) == 0 {
			members = links[:min(1, len(links))]
		}
		reporters = append(reporters, members...)
	}
	return reporters
}

// querySides finds out which of the source and standby clusters in the run accept writes.
func (r *run) querySides(ctx context.Context) {
	query := wire.SideQuery{Settings: r.plan.hasScope(runner.BothSides)}
	r.forEach(r.sideReporters(), func(l *link) {
		done, err := r.dispatch(ctx, l, playbooks.Play{}, wire.Request{Side: &query})
		if err != nil {
			return // dispatch has reported the error
		}
		cluster, side := r.plan.Cluster(l.host), done.Side
		if m := r.plan.fleet.byName[side.Primary]; m == nil || m.cluster != cluster {
			return
		}
		if text, _ := json.Marshal(side.Settings); len(text) > maxSettingsBytes {
			side.Settings = nil
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.sides[cluster] = side
	})
}

// hasScope reports whether any action of the playbook has one of the given scope flags.
func (p *Plan) hasScope(scope runner.Scope) bool {
	for entry := range p.roleEntries() {
		if p.entryHasScope(entry, scope) {
			return true
		}
	}
	return false
}

// splitBrainRefusal returns a refusal if a source cluster and its standby both accept writes, and nil otherwise.
func (r *run) splitBrainRefusal(cluster string) *runner.Refusal {
	r.mu.Lock()
	defer r.mu.Unlock()
	older, newer := min(cluster, r.plan.fleet.partners[cluster]), max(cluster, r.plan.fleet.partners[cluster])
	if r.sides[older].Primary == "" || r.sides[newer].Primary == "" {
		return nil
	}
	if r.sides[older].Epoch > r.sides[newer].Epoch {
		older, newer = newer, older
	}
	refusal := runner.Refusing("both %s (%s) and %s (%s) accept writes", older, r.sides[older].Primary, newer,
		r.sides[newer].Primary).Because("each cluster acknowledges commits that the other lacks")
	const rejoin = "once the two clusters can reach each other, run `pgrun region-rejoin.yml -e consent=%s`, which " +
		"keeps a copy of the fenced cluster's old data"
	if r.sides[older].Epoch == r.sides[newer].Epoch {
		return refusal.Next("choose the cluster that stays primary, and fence the other: `pgrun region-failover.yml -e "+
			"to=NAME -e consent=NAME`").Next(rejoin, "OTHER")
	}
	return refusal.Next("%s was promoted by a failover, so fence %s: `pgrun region-failover.yml -e to=%[1]s -e "+
		"consent=%[1]s`", newer, older).Next(rejoin, older)
}

// reportSplitBrain adds a fault to the status of a source cluster and its standby if both accept writes.
func (r *run) reportSplitBrain() {
	for _, cluster := range r.plan.clustersOf(r.plan.Hosts) {
		if fault := r.splitBrainRefusal(cluster); fault != nil {
			r.emitEvent(runner.Event{
				Event: runner.EventStatus, Host: r.sides[cluster].Primary, State: runner.Failed, Why: fault.Error(), Cause: true,
				Finding: runner.Finding{Layer: runner.LayerProcedure, Kind: runner.FaultCause, Broken: true, Certain: true},
			})
		}
	}
}

// guardSplitBrain ends the run before its first play if a source cluster and its standby both accept writes.
func (r *run) guardSplitBrain(ctx context.Context) {
	if r.isStopped() {
		return
	}
	r.querySides(ctx)
	// Allow a run that resolves the split brain.
	if r.plan.hasScope(runner.EndsTwoPrimaries) {
		return
	}
	for _, l := range r.sideReporters() {
		cluster := r.plan.Cluster(l.host)
		refusal := r.splitBrainRefusal(cluster)
		// Allow a run that has only tasks: the operator may need it for the repair.
		if refusal == nil || len(r.plan.intentFor(cluster).Actions) == 0 {
			continue
		}
		r.dropHost(l.host, "", &workerFailure{&runner.Failure{
			Kind: runner.KindRefused, Error: refusal.Error(), What: refusal.What.Error(), Why: refusal.Why, Next: refusal.Steps,
		}})
		r.stop()
		return
	}
}

// notifyIfNoMembers notifies a cluster's remaining hosts when the last database host has left the run. The notice
// reaches them even during a step, so that they stop waiting for a leader.
func (r *run) notifyIfNoMembers(host string) {
	m := r.plan.fleet.byName[host]
	if m == nil || !m.peer.In("postgres") {
		return
	}
	hosts := r.byCluster(r.plan.Hosts)[m.cluster]
	members := slices.DeleteFunc(slices.Clone(hosts), func(name string) bool {
		return !r.plan.fleet.byName[name].peer.In("postgres")
	})
	if len(r.activeLinks(members)) > 0 {
		return
	}
	for _, l := range r.activeLinks(hosts) {
		go func() { _ = l.send(wire.Request{Left: members}) }() // a host that reads nothing must not delay the others
	}
}
