package control

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// standbyKey is the key in the cluster section that names the initial source of a standby cluster. Its value is a
// cluster name or a URI; their syntax never overlaps.
const standbyKey = "standby_of"

// standbySources maps each standby cluster to its source.
func standbySources(inv *inventory.Inventory) map[string]string {
	of := map[string]string{}
	for _, host := range slices.Backward(inv.Hosts) { // the first host wins
		if source := clusterValue(host, standbyKey); source != "" && inv.InKnownGroup(host) {
			of[clusterName(host)] = source
		}
	}
	return of
}

// findPartners maps each standby cluster to its source in the inventory, and each source to its standby.
func findPartners(inv *inventory.Inventory) map[string]string {
	of, other := standbySources(inv), map[string]string{}
	for _, standby := range slices.Sorted(maps.Keys(of)) {
		source := of[standby]
		known := slices.ContainsFunc(inv.Hosts, func(h *inventory.Host) bool { return clusterName(h) == source })
		if known && of[source] == "" && other[source] == "" {
			other[standby], other[source] = source, standby
		}
	}
	return other
}

// setPartners gives each host a description of its cluster's standby or source cluster.
func (f *fleet) setPartners() {
	// This runs twice: before the roles' Publish and Claims methods, which need the other cluster's addresses, and after
	// them, to add their results to the description.
	described := map[string]*runner.Related{}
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
	of := standbySources(f.inventory)
	for _, cluster := range slices.Sorted(maps.Keys(of)) {
		for _, m := range f.managedMembers(cluster) {
			v := f.roleView(m, clusterRole)
			switch source := of[cluster]; {
			case clusterValue(m.host, standbyKey) != source:
				v.Problem(standbyKey, "differs between %s and other hosts of %s: set it once, in a group with all hosts of the "+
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
		v.Problem(standbyKey, "%s cannot be a standby of itself: set standby_of only for the hosts of the standby cluster, "+
			"and give them a cluster.name of their own", source)
	case of[source] == v.Cluster:
		v.Problem(standbyKey, "%s and %s are standbys of each other, so neither would accept writes: remove standby_of "+
			"from one of them", v.Cluster, source)
	case of[source] != "":
		v.Problem(standbyKey, "%s is a standby cluster itself, and pgrun does not support chains or cycles: name a cluster "+
			"that does not set standby_of", source)
	case f.partners[source] != "":
		v.Problem(standbyKey, "%s already has the standby cluster %s and can have only one: for more copies, add members "+
			"to the existing standby cluster",
			source, f.partners[source])
	default:
		v.Problem(standbyKey, "the inventory has no cluster %q%s: use the cluster.name of another cluster, or "+
			"postgresql://HOST:PORT for a server that pgrun does not manage", source,
			config.DidYouMean(source, slices.Sorted(maps.Keys(f.clusters))))
	}
}

// checkReplicatedSecrets reports secrets that differ between a cluster and its standby in the inventory. It compares
// only secrets that replication copies, such as database passwords.
func (p *Plan) checkReplicatedSecrets(ctx context.Context) {
	f := p.fleet
	if p.options.Shows {
		return
	}
	for _, cluster := range p.clustersOf(p.Hosts) {
		here, there := f.clusters[cluster]["postgres"], f.clusters[f.partners[cluster]]["postgres"]
		if len(here) == 0 || len(there) == 0 {
			continue
		}
		a, b := f.byName[here[0].Name], f.byName[there[0].Name]
		for _, role := range p.sectionsFor(a) {
			replicator, is := a.roles[role].(runner.Replicator)
			if !is {
				continue
			}
			for _, key := range replicator.Replicated() {
				if f.secretsDiffer(ctx, a.host, b.host, role, key) {
					f.roleView(a, role).Problem(key, "differs between %s and %s, but a standby cluster replicates the database "+
						"roles of its source: set this option once, for the hosts of both clusters", a.cluster, b.cluster)
				}
			}
		}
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
		if !p.entryHasScope(entry, runner.BothSides) || p.options.Local {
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
	if p.hasScope(runner.OnSurvivors) {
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
