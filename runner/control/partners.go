package control

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/guard/partner"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/internal/status/diagnosis"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// setPartners gives each host a description of its cluster's standby or source cluster.
func (f *fleet) setPartners() {
	// This runs twice: before the roles' Publish and Claims methods, which need the other cluster's addresses, and after
	// them, to add their results to the description.
	described := map[string]*runner.Watched{}
	for _, cluster := range f.partners {
		side := f.outlineCluster(cluster)
		for i, p := range side.Hosts {
			side.Hosts[i] = f.byName[p.Name].peer
		}
		described[cluster] = &side
	}
	for _, m := range f.members {
		m.watch.Partner = described[f.partners[m.cluster]]
	}
}

// checkPartners reports invalid values of standby_of.
func (f *fleet) checkPartners() {
	of := f.keys.StandbySources(f.inventory)
	for _, cluster := range slices.Sorted(maps.Keys(of)) {
		for _, m := range f.managedMembers(cluster) {
			v := f.roleView(m, f.keys.Cluster.Role)
			switch source := of[cluster]; {
			case f.keys.Source.Of(m.host) != source:
				v.Problem(f.keys.Source.Name,
					"differs between %s and other hosts of %s: set it once, in a group with all hosts of the "+
						"cluster", m.host.Name, cluster)
			case f.partners[cluster] == "" && !strings.ContainsAny(source, ":=."): // the role validates a URI
				f.reportInvalidPartner(v, of)
			}
		}
	}
}

func (f *fleet) reportInvalidPartner(v *runner.View, of map[string]string) {
	switch source := of[v.Cluster]; {
	case source == v.Cluster:
		v.Problem(f.keys.Source.Name,
			"%s cannot be a standby of itself: set %s only for the hosts of the standby cluster, "+
				"and give them a %s of their own", source, f.keys.Source.Name, f.keys.Cluster)
	case of[source] == v.Cluster:
		v.Problem(f.keys.Source.Name,
			"%s and %s are standbys of each other, so neither would accept writes: remove %s "+
				"from one of them", v.Cluster, source, f.keys.Source.Name)
	case of[source] != "":
		v.Problem(f.keys.Source.Name,
			"%s is a standby cluster itself, and pgrun does not support chains or cycles: name a cluster "+
				"that does not set %s", source, f.keys.Source.Name)
	case f.partners[source] != "":
		v.Problem(f.keys.Source.Name,
			"%s already has the standby cluster %s and can have only one: for more copies, add members "+
				"to the existing standby cluster",
			source, f.partners[source])
	case f.inventory.Lookup().HasGaps(): // the source may be in that region; see validateLostRegions
	default:
		v.Problem(f.keys.Source.Name, "the inventory has no cluster %q%s: use the %s of another cluster, or "+
			"postgresql://HOST:PORT for a server that pgrun does not manage", source,
			spelling.DidYouMean(source, slices.Sorted(maps.Keys(f.clusters))), f.keys.Cluster)
	}
}

// validatePartners reports a problem if a step needs both a cluster and its standby, but the run excludes one of them.
func (p *Plan) validatePartners() {
	if p.survivor != "" && p.options.Limit != "" && len(p.survivorHosts()) == 0 {
		p.options.Problems.Add(config.Pos{File: "--limit"}, "", "excludes the database hosts of %s, which is the failover "+
			"target",
			p.survivor)
	}
	for entry := range p.roleEntries() {
		if !p.entryHasScope(entry, platform.BothSides) || p.options.Local {
			continue
		}
		inRun := p.clustersOf(p.Hosts)
		for _, cluster := range inRun {
			if other := p.fleet.partners[cluster]; other != "" && !slices.Contains(inRun, other) {
				p.options.Problems.Add(config.Pos{File: "--limit"}, "", "this playbook needs both clusters, %s and %s: include "+
					"the hosts of %[2]s", cluster, other)
			}
		}
		return
	}
}

// mayBeLost reports whether the run can continue if the host is unreachable.
func (p *Plan) mayBeLost(host string) bool {
	if p.hasScope(platform.OnSurvivors) {
		return true
	}
	m := p.fleet.byName[host]
	return host == p.removedHost || p.survivor != "" && m.cluster != p.survivor &&
		(m.peer.Site != p.survivor || p.fleet.partners[m.cluster] == p.survivor)
}

// survivorHosts returns the run's database hosts in the cluster or site that is the failover target.
func (p *Plan) survivorHosts() []string {
	return slices.DeleteFunc(slices.Clone(p.Hosts), func(host string) bool {
		return p.mayBeLost(host) || !p.fleet.byName[host].peer.In("postgres")
	})
}

// lacksSurvivor reports whether all database hosts of the failover target are unreachable. In that case the run must
// not shut down the remaining hosts, because nothing could take over.
func (r *run) lacksSurvivor() bool {
	return r.plan.survivor != "" && len(r.activeLinks(r.plan.survivorHosts())) == 0
}

// maxSettingsBytes limits the settings that a host reports, so that they fit in a frame to another host.
const maxSettingsBytes = 128 << 10

// sideReporters picks the hosts that report whether their cluster accepts writes. It covers each pair of source and
// standby clusters that are both in the run.
func (r *run) sideReporters() (reporters []*link) {
	clusters := r.byCluster(r.plan.Hosts)
	for cluster, hosts := range clusters {
		if other := r.plan.fleet.partners[cluster]; other == "" || len(clusters[other]) == 0 {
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

// querySides finds out the records of the source and standby clusters in the run, and which of them accept writes.
func (r *run) querySides(ctx context.Context) {
	query := wire.SideQuery{Settings: r.plan.hasScope(platform.BothSides)}
	sides := map[string]runner.Side{}
	r.forEach(r.sideReporters(), func(l *link) {
		done, err := r.dispatch(ctx, l, playbooks.Play{}, wire.Request{Side: &query})
		if err != nil {
			return // dispatch has reported the error
		}
		cluster, side := r.plan.Cluster(l.host), done.Side
		if m := r.plan.fleet.byName[side.Primary]; side.Primary != "" && (m == nil || m.cluster != cluster) {
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		known := sides[cluster]
		merged := nameSide(cluster, known).Merge(partner.FromReport(side)).Report()
		merged.Settings = known.Settings
		if text, _ := json.Marshal(side.Settings); side.Primary != "" && len(text) <= maxSettingsBytes {
			merged.Settings = side.Settings
		}
		sides[cluster] = merged
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sides = sides
}

func nameSide(cluster string, report runner.Side) partner.Side {
	side := partner.FromReport(report)
	side.Name = cluster
	return side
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

// splitBrainRefusal returns a refusal if a cluster accepts writes although its partner does too, or has taken over and
// is stopped. Otherwise it returns nil.
func (r *run) splitBrainRefusal(cluster string) *advice.Problem {
	r.mu.Lock()
	defer r.mu.Unlock()
	first, second := min(cluster, r.plan.fleet.partners[cluster]), max(cluster, r.plan.fleet.partners[cluster])
	older, newer := nameSide(first, r.sides[first]), nameSide(second, r.sides[second])
	if partner.Compare(older, newer) == partner.Supersedes {
		older, newer = newer, older
	}
	const rejoin = "once the two clusters can reach each other, run `pgrun region-rejoin.yml -e consent=%s`, which " +
		"keeps a copy of the fenced cluster's old data"
	refusal := runner.Refusing("both %s (%s) and %s (%s) accept writes", older.Name, older.Primary, newer.Name,
		newer.Primary).Because("each cluster acknowledges commits that the other lacks")
	switch isSuperseded := partner.Compare(older, newer) == partner.Superseded; {
	case older.Primary == "", newer.Primary == "" && !isSuperseded:
		return nil
	case newer.Primary == "":
		return runner.Refusing("%s (%s) accepts writes, but %s has taken over from it by a failover, and is down",
			older.Name, older.Primary, newer.Name).Because("%s lacks the commits since that failover", older.Name).
			Next("bring %s back, which fences %s: `pgrun start.yml -l %s`; or, if stop.yml did not stop it, use site.yml",
				newer.Name, older.Name, r.plan.formatLimit(newer.Name)).Next(rejoin, older.Name)
	case !isSuperseded:
		return refusal.Next("choose the cluster that stays primary, and fence the other: `pgrun region-failover.yml -e "+
			"to=NAME -e consent=NAME`").Next(rejoin, "OTHER")
	}
	return refusal.Next("%s was promoted by a failover, so fence %s: `pgrun region-failover.yml -e to=%[1]s -e "+
		"consent=%[1]s`", newer.Name, older.Name).Next(rejoin, older.Name)
}

// reportSplitBrain adds a fault to the status of a source cluster and its standby if both accept writes.
func (r *run) reportSplitBrain() {
	for _, cluster := range r.plan.clustersOf(r.plan.Hosts) {
		if refusal := r.splitBrainRefusal(cluster); refusal != nil && r.sides[cluster].Primary != "" {
			class := runner.Finding{
				Code: fault.TwoPrimaryClusters, Layer: runner.LayerProcedure, Kind: runner.FaultCause, Broken: true, Certain: true,
			}
			r.emitEvent(diagnosis.NewEvent(r.sides[cluster].Primary, class.From(refusal)))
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
	if r.plan.hasScope(platform.EndsTwoPrimaries) {
		return
	}
	for _, l := range r.sideReporters() {
		cluster := r.plan.Cluster(l.host)
		refusal := r.splitBrainRefusal(cluster)
		// Allow a run that has only tasks: the operator may need it for the repair.
		if refusal == nil || len(r.plan.intentFor(cluster).Actions) == 0 {
			continue
		}
		r.dropHost(l.host, "", refusal)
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
