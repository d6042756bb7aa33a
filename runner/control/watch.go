package control

import (
	"maps"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// The role and the key by which a cluster names another one whose monitor hosts watch it.
const (
	monitorRole = "pgmonitor"
	watchedKey  = "watched_by"
)

// watchedBy reads that key before the sections are decoded, because it decides which hosts are
// involved in a run.
func watchedBy(host *inventory.Host) string {
	if _, name := config.Get(host.Section(monitorRole), watchedKey); name != nil && !config.IsNull(name) {
		return name.Value
	}
	return ""
}

func isMonitor(host *inventory.Host) bool { return slices.Contains(host.Groups, runner.Monitors) }

// watchers returns which cluster is to watch each one that names any, and has no monitor host.
func watchers(inv *inventory.Inventory) map[string]string {
	by := map[string]string{}
	for _, host := range slices.Backward(inv.Hosts) { // the first host counts
		if name := watchedBy(host); name != "" && inv.InKnownGroup(host) {
			by[clusterName(host)] = name
		}
	}
	for _, host := range inv.Hosts {
		if isMonitor(host) {
			delete(by, clusterName(host))
		}
	}
	return by
}

// watching returns the monitor hosts of another cluster that watch a cluster.
func (f *fleet) watching(cluster string) []runner.Peer {
	return f.clusters[f.watchers[cluster]][runner.Monitors]
}

// reaching returns the hosts that a port of a cluster is open to, if it names a group.
func (f *fleet) reaching(cluster, group string) []runner.Peer {
	if group == runner.Monitors && f.watchers[cluster] != "" {
		return f.watching(cluster)
	}
	return f.clusters[cluster][group]
}

// tellWatchers tells hosts who watches them. What their roles claim depends on it.
func (f *fleet) tellWatchers() {
	f.watchers = watchers(f.inventory)
	for _, m := range f.members {
		for _, monitor := range f.watching(m.cluster) {
			m.watch.By = append(m.watch.By, monitor.Address)
		}
	}
}

// tellWatched tells the monitor hosts which other clusters they watch. That follows from the whole
// inventory, whatever the run is limited to. Only a host that the run may set up learns more than
// their names: for the others, nobody has checked what the inventory says of those clusters.
func (p *Plan) tellWatched(plays []PlannedPlay) {
	f := p.fleet
	inRun := map[string]bool{}
	for _, planned := range plays {
		for _, host := range planned.Hosts {
			inRun[p.Cluster(host)] = true
		}
	}
	for _, cluster := range slices.Sorted(maps.Keys(f.watchers)) {
		for _, monitor := range f.watching(cluster) {
			watched, m := runner.Watched{Name: cluster}, f.byName[monitor.Name]
			if p.monitoring[monitor.Name] {
				watched = f.outline(cluster)
			}
			watched.InRun = inRun[cluster]
			m.watch.Clusters = append(m.watch.Clusters, watched)
		}
	}
	for _, m := range f.members {
		if isMonitor(m.host) {
			m.watch.Unread = f.inventory.Unread()
		}
	}
}

// outline describes a cluster for monitor hosts. It has no secret in it.
func (f *fleet) outline(cluster string) runner.Watched {
	watched := runner.Watched{Name: cluster}
	for _, m := range f.served(cluster) {
		watched.Hosts = append(watched.Hosts, m.peer.Outline())
		for _, role := range m.roles {
			if a, ok := role.(runner.Rotator); ok && watched.Authority == "" {
				watched.Authority, watched.Next = a.Authority(), a.NextAuthority()
			}
		}
	}
	return watched
}

// served returns the hosts of a cluster that built-in playbooks set up.
func (f *fleet) served(cluster string) []*member {
	var list []*member
	for _, peer := range f.clusters[cluster][""] {
		if m := f.byName[peer.Name]; f.inventory.InKnownGroup(m.host) {
			list = append(list, m)
		}
	}
	return list
}

// speaksFor reports whether a host may tell of faults of another cluster in this run.
func (p *Plan) speaksFor(host, cluster string) bool {
	return slices.ContainsFunc(p.setups[host].Watch.Clusters, func(w runner.Watched) bool { return w.Name == cluster && w.InRun })
}
