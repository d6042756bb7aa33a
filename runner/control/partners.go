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

// standbyKey names, in the section cluster, the cluster that this one begins as a standby of. It may hold a URI
// instead, which no name of a cluster looks like.
const standbyKey = "standby_of"

// sources returns what each cluster that has that key is a standby of.
func sources(inv *inventory.Inventory) map[string]string {
	of := map[string]string{}
	for _, host := range slices.Backward(inv.Hosts) { // the first host counts
		if source := clusterValue(host, standbyKey); source != "" && inv.InKnownGroup(host) {
			of[clusterName(host)] = source
		}
	}
	return of
}

// partners returns the other side of each cluster that is a standby of one in the inventory, or has one.
func partners(inv *inventory.Inventory) map[string]string {
	of, other := sources(inv), map[string]string{}
	for _, standby := range slices.Sorted(maps.Keys(of)) {
		source := of[standby]
		known := slices.ContainsFunc(inv.Hosts, func(h *inventory.Host) bool { return clusterName(h) == source })
		if known && of[source] == "" && other[source] == "" {
			other[standby], other[source] = source, standby
		}
	}
	return other
}

// tellPartners describes the other side to each host. It is called before the roles publish and claim, since that
// depends on the other side's addresses, and again afterwards.
func (f *fleet) tellPartners() {
	described := map[string]*runner.Related{}
	for _, cluster := range f.partners {
		side := f.outline(cluster)
		for i, p := range side.Hosts {
			side.Hosts[i] = f.byName[p.Name].peer
		}
		described[cluster] = &side
	}
	for _, m := range f.members {
		m.watch.Partner = described[f.partners[m.cluster]]
	}
}

// checkPartners reports clusters that cannot be a standby of what they name.
func (f *fleet) checkPartners() {
	of := sources(f.inventory)
	for _, cluster := range slices.Sorted(maps.Keys(of)) {
		for _, m := range f.served(cluster) {
			v := f.view(m, clusterRole)
			switch source := of[cluster]; {
			case clusterValue(m.host, standbyKey) != source:
				v.Problem(standbyKey, "is not the same for %s as for other hosts of %s: write it once, in a group with all "+
					"hosts of the cluster", m.host.Name, cluster)
			case f.partners[cluster] == "" && !strings.ContainsAny(source, ":=."): // the role judges a URI
				f.refusePartner(v, of)
			}
		}
	}
}

func (f *fleet) refusePartner(v *runner.View, of map[string]string) {
	switch source := of[v.Cluster]; {
	case source == v.Cluster:
		v.Problem(standbyKey, "%s cannot be a standby of itself: write the key only for the hosts of the standby, and "+
			"give them a cluster.name of their own", source)
	case of[source] == v.Cluster:
		v.Problem(standbyKey, "%s and %s are standbys of each other, so neither would take writes: remove the key from "+
			"one of them", v.Cluster, source)
	case of[source] != "":
		v.Problem(standbyKey, "%s is a standby itself, and pgrun makes no chains or circles: name a cluster without "+
			"that key", source)
	case f.partners[source] != "":
		v.Problem(standbyKey, "%s has the standby %s already, and can have only one: for more copies, add members to that",
			source, f.partners[source])
	default:
		v.Problem(standbyKey, "the inventory has no cluster %q%s: write the cluster.name of other hosts, or "+
			"postgresql://HOST:PORT for a server that pgrun does not manage", source,
			config.DidYouMean(source, slices.Sorted(maps.Keys(f.clusters))))
	}
}

// compareReplicated reports secrets that differ between two sides although they reach the standby by replication.
func (p *Plan) compareReplicated(ctx context.Context) {
	f := p.fleet
	if p.options.Shows {
		return
	}
	for _, cluster := range p.clusters(p.Hosts) {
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
					f.view(a, role).Problem(key, "is not the same in %s and %s, and a standby has the database roles of its "+
						"source: write it once, for the hosts of both", a.cluster, b.cluster)
				}
			}
		}
	}
}

// validatePartners reports a run that lacks the other side of a cluster, where a step needs that.
func (p *Plan) validatePartners() {
	if p.survivor != "" && p.options.Limit != "" && len(p.survivors()) == 0 {
		p.options.Problems.Add(config.Pos{File: "--limit"}, "", "leaves out the database hosts of %s, which is to take over",
			p.survivor)
	}
	for entry := range p.entries() {
		if !p.demands(entry, runner.BothSides) || p.options.Local {
			continue
		}
		inRun := p.clusters(p.Hosts)
		for _, cluster := range inRun {
			if other := p.fleet.partners[cluster]; other != "" && !slices.Contains(inRun, other) {
				p.options.Problems.Add(config.Pos{File: "--limit"}, "", "%s and %s both take part in this playbook: "+
					"include the hosts of %[2]s", cluster, other)
			}
		}
		return
	}
}

// mayBeLost reports whether the run does without a host that it cannot reach.
func (p *Plan) mayBeLost(host string) bool {
	m := p.fleet.byName[host]
	return host == p.departs || p.survivor != "" && m.cluster != p.survivor &&
		(m.peer.Site != p.survivor || p.fleet.partners[m.cluster] == p.survivor)
}

// survivors returns the database hosts of the run that may take over.
func (p *Plan) survivors() []string {
	return slices.DeleteFunc(slices.Clone(p.Hosts), func(host string) bool {
		return p.mayBeLost(host) || !p.fleet.byName[host].peer.In("postgres")
	})
}

// lacksSurvivor reports whether the run has reached none of them. Then it must not stop the others.
func (r *run) lacksSurvivor() bool {
	return r.plan.survivor != "" && len(r.present(r.plan.survivors())) == 0
}
