package control

import (
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/placement"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// externalMonitors returns the hosts in another cluster that monitor the given cluster.
func (f *fleet) externalMonitors(cluster string) []runner.Peer {
	return f.clusters[f.watchers[cluster]][runner.Monitors]
}

// allowedPeers returns the hosts that may connect to a port that the cluster opens to the given group.
func (f *fleet) allowedPeers(cluster, group string) []runner.Peer {
	if group == runner.Monitors && f.watchers[cluster] != "" {
		return f.externalMonitors(cluster)
	}
	return f.clusters[cluster][group]
}

// setWatchers gives each host the addresses of the monitor hosts in another cluster that scrape it. It must run before
// the roles' Claims methods, which use these addresses.
func (f *fleet) setWatchers() {
	f.watchers = f.keys.FindWatchers(f.inventory)
	for _, m := range f.members {
		for _, monitor := range f.externalMonitors(m.cluster) {
			m.watch.By = append(m.watch.By, monitor.Address)
		}
	}
}

// setWatchedClusters tells each monitor host which other clusters it monitors, regardless of --limit.
func (p *Plan) setWatchedClusters(plays []PlannedPlay) {
	f := p.fleet
	inRun := map[string]bool{}
	for _, planned := range plays {
		for _, host := range planned.Hosts {
			inRun[p.Cluster(host)] = true
		}
	}
	for _, cluster := range slices.Sorted(maps.Keys(f.watchers)) {
		for _, monitor := range f.externalMonitors(cluster) {
			watched, m := runner.Watched{Name: cluster}, f.byName[monitor.Name]
			// The details were validated only for the monitor hosts that this run configures. The others get just the name.
			if p.monitoring[monitor.Name] {
				watched = f.outlineCluster(cluster)
			}
			watched.InRun = inRun[cluster]
			m.watch.Clusters = append(m.watch.Clusters, watched)
		}
	}
	for _, m := range f.members {
		if placement.IsMonitor(m.host) {
			m.watch.Unread = f.inventory.Unread()
		}
	}
}

// outlineCluster describes a cluster for monitor hosts. The result contains no secrets.
func (f *fleet) outlineCluster(cluster string) runner.Watched {
	watched := runner.Watched{Name: cluster}
	for _, m := range f.managedMembers(cluster) {
		watched.Hosts = append(watched.Hosts, m.peer.Outline())
		for _, role := range m.roles {
			if a, ok := role.(platform.Rotator); ok && watched.Authority == "" {
				watched.Authority, watched.Next = a.Authority(), a.NextAuthority()
			}
		}
	}
	return watched
}

// managedMembers returns those hosts of a cluster that are in one of pgrun's groups.
func (f *fleet) managedMembers(cluster string) []*member {
	var list []*member
	for _, peer := range f.clusters[cluster][""] {
		if m := f.byName[peer.Name]; f.inventory.InKnownGroup(m.host) {
			list = append(list, m)
		}
	}
	return list
}

// mayReportFor reports whether a host may report faults of another cluster in this run.
func (p *Plan) mayReportFor(host, cluster string) bool {
	return slices.ContainsFunc(p.setups[host].Watch.Clusters, func(w runner.Watched) bool {
		return w.Name == cluster && w.InRun
	})
}

// findMonitoring records the hosts on which the plays may change exporters or collectors.
func (p *Plan) findMonitoring(plays []PlannedPlay) {
	p.monitoring = map[string]bool{}
	for _, planned := range plays {
		for _, entry := range planned.Play.Roles {
			if entry.Role != p.keys.Watcher.Role || p.options.Shows {
				continue
			}
			for _, host := range planned.Hosts {
				p.monitoring[host] = true
			}
		}
	}
}

// monitoredHosts returns the hosts in other clusters that this run's monitor hosts scrape. Their variables must be
// valid even if --limit excludes them, because an error would drop them from the scrape targets.
func (p *Plan) monitoredHosts() []*inventory.Host {
	inv := p.options.Inventory
	by, collecting := p.keys.FindWatchers(inv), map[string]bool{}
	for name := range p.monitoring {
		if host := inv.Host(name); placement.IsMonitor(host) {
			collecting[p.keys.ClusterName(host)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(inv.Hosts), func(host *inventory.Host) bool {
		return !collecting[by[p.keys.ClusterName(host)]] || !inv.InKnownGroup(host)
	})
}

// validateMonitored validates the name and the CA of each monitored cluster, because both are written to the monitor
// host's files.
func (p *Plan) validateMonitored() {
	for _, host := range p.monitoredHosts() {
		m := p.fleet.byName[host.Name]
		if p.monitoring[host.Name] || p.fleet.missingAddress[m.cluster] || p.options.Inventory.Broken() {
			continue
		}
		for _, entry := range p.options.Registry {
			if _, ok := m.roles[entry.Name].(platform.Rotator); ok || entry.Name == p.keys.Cluster.Role {
				m.roles[entry.Name].Validate(p.fleet.roleView(m, entry.Name))
			}
		}
	}
}

// checkWatchers reports a watched_by value that names an unsuitable cluster or differs between the hosts of a cluster.
func (f *fleet) checkWatchers() {
	for _, cluster := range slices.Sorted(maps.Keys(f.watchers)) {
		by := f.watchers[cluster]
		lost := slices.IndexFunc(f.members, func(m *member) bool {
			return m.cluster == by && m.isolated &&
				placement.IsMonitor(m.host)
		})
		for _, m := range f.managedMembers(cluster) {
			switch v := f.roleView(m, f.keys.Watcher.Role); {
			case f.keys.Watcher.Of(m.host) != by:
				v.Problem(f.keys.Watcher.Name,
					"is %s for other hosts of %s, but not for %s: set it once, in the group \"all\" or in "+
						"another group with all hosts of the cluster", by, cluster, m.host.Name)
			case lost >= 0:
				v.Problem(f.keys.Watcher.Name, "the monitor host %s of %s has no address of its own, "+
					"so cluster %s cannot allow it to connect: run without --limit to see the inventory errors of that host",
					f.members[lost].host.Name, by, cluster)
			case len(m.watch.By) == 0:
				v.Problem(f.keys.Watcher.Name,
					"the inventory has no cluster %q with a host in the group %s: use the %s of the "+
						"cluster that contains the monitor hosts", by, runner.Monitors, f.keys.Cluster)
			}
		}
	}
}

// warnUnmonitored warns about each cluster without monitoring, but only if another cluster has a monitor host.
func (f *fleet) warnUnmonitored() {
	var watching, clusters []string
	var first *member
	reported := map[string]bool{}
	for _, m := range f.members {
		switch {
		case m.peer.In(runner.Monitors):
			watching = append(watching, m.cluster)
		case len(f.clusters[m.cluster][runner.Monitors]) > 0 || f.watchers[m.cluster] != "" ||
			!f.inventory.Involved(m.host) || !f.inventory.InKnownGroup(m.host):
		case !reported[m.cluster]:
			reported[m.cluster], clusters = true, append(clusters, m.cluster)
			if first == nil {
				first = m
			}
		}
	}
	if len(watching) == 0 || first == nil || f.keys.Watcher.Role == "" {
		return
	}
	f.problems.Warn(first.host.Pos(), "",
		"no monitor host watches %s: set `%s: {%s: %s}` in the group \"all\" to use the monitor hosts of %[4]s. site.yml "+
			"then installs exporters on the newly monitored hosts and restarts their etcd, one member at a time",
		joinFirstFew(clusters), f.keys.Watcher.Role, f.keys.Watcher.Name, watching[0])
}

// warnAboutWatchers checks clusters that another cluster monitors. It warns if the run excludes the monitor hosts. It
// also warns if the shared exporter password would be sent without TLS.
func (p *Plan) warnAboutWatchers() {
	f := p.fleet
	applies := func(m *member) bool { return slices.Contains(p.applies[m.host.Name], p.keys.Watcher.Role) }
	for _, cluster := range slices.Sorted(maps.Keys(f.watchers)) {
		if !slices.ContainsFunc(f.managedMembers(cluster), applies) {
			continue
		}
		for _, monitor := range f.externalMonitors(cluster) {
			if !p.options.Local && !applies(f.byName[monitor.Name]) {
				f.problems.Warn(config.Pos{}, "", "the run excludes %s, which watches %s: include that monitor host if hosts or "+
					"services of %[2]s are new or have changed", monitor.Name, cluster)
			}
		}
		if f.outlineCluster(cluster).Authority == "" {
			f.problems.Warn(config.Pos{}, "", "%s has no TLS, so the exporter password that it shares with %s crosses the "+
				"network unencrypted: add a pki section to the cluster without TLS", cluster, f.watchers[cluster])
		}
	}
}

// isForWatchers reports whether a play is for the monitor hosts of other clusters.
func (p *Plan) isForWatchers(planned PlannedPlay) bool {
	return slices.ContainsFunc(planned.Play.Roles, func(entry playbooks.RoleEntry) bool {
		return p.entryHasScope(entry, platform.OnWatchers)
	})
}

// inviteWatchers reports a problem if --limit excludes a monitor host that the run needs from another cluster. If
// --limit includes such a host but not the rest of its cluster, the host is restricted to the monitoring plays.
func (p *Plan) inviteWatchers(plays []PlannedPlay, allowed []string) {
	o := p.options
	if o.Limit == "" || o.Local || !slices.ContainsFunc(plays, p.isForWatchers) {
		return
	}
	var missing []string
	needed, meant := p.watchersOf(allowed)
	for _, host := range o.Inventory.Hosts {
		switch cluster := p.keys.ClusterName(host); {
		case !placement.IsMonitor(host) || !needed[cluster]:
		case !slices.Contains(allowed, host.Name):
			missing = append(missing, host.Name)
		case !meant[cluster]:
			p.invited = append(p.invited, host.Name)
			o.Problems.Warn(config.Pos{}, "",
				"%s takes part only for the clusters that it watches: its own cluster, %s, is not changed", host.Name, cluster)
		}
	}
	if len(missing) > 0 {
		o.Problems.Add(config.Pos{File: "--limit"}, "",
			"the monitor hosts that watch a cluster must take part in this playbook, or they would stop getting its metrics: "+
				"use -l '%s,%s'. Their own cluster is not changed. If the monitor hosts are down, add --skip-tags watchers "+
				"instead, and run site.yml on them when they are back", o.Limit, strings.Join(missing, ","))
	}
	for i, planned := range plays {
		if !p.isForWatchers(planned) {
			plays[i].Hosts = slices.DeleteFunc(planned.Hosts, p.isInvited)
		}
	}
}

// watchersOf returns two sets of cluster names. The set "needed" holds the clusters that monitor the given hosts, and
// the set "meant" holds the hosts' own clusters. Monitor hosts among the given hosts are ignored.
func (p *Plan) watchersOf(hosts []string) (needed, meant map[string]bool) {
	inv := p.options.Inventory
	by := p.keys.FindWatchers(inv)
	needed, meant = map[string]bool{}, map[string]bool{}
	for _, name := range hosts {
		if host := inv.Host(name); !placement.IsMonitor(host) && inv.InKnownGroup(host) {
			needed[by[p.keys.ClusterName(host)]], meant[p.keys.ClusterName(host)] = true, true
		}
	}
	return needed, meant
}

func (p *Plan) isInvited(host string) bool { return slices.Contains(p.invited, host) }
