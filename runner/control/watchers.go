package control

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// The role and key of the setting pgmonitor.watched_by, which names the cluster whose monitor hosts monitor this
// cluster.
const (
	monitorRole = "pgmonitor"
	watchedKey  = "watched_by"
)

// watchedBy reads watched_by before the sections are decoded, because it decides which hosts are involved in a run.
func watchedBy(host *inventory.Host) string {
	if _, name := config.Get(host.Section(monitorRole), watchedKey); name != nil && !config.IsNull(name) {
		return name.Value
	}
	return ""
}

func isMonitor(host *inventory.Host) bool { return slices.Contains(host.Groups, runner.Monitors) }

// findWatchers maps each externally monitored cluster to the cluster that monitors it. A cluster is externally
// monitored if it sets watched_by and has no monitor host of its own.
func findWatchers(inv *inventory.Inventory) map[string]string {
	by := map[string]string{}
	for _, host := range slices.Backward(inv.Hosts) { // the first host wins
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

// setWatchers gives each host the addresses of its external monitors. The claims of its roles depend on them.
func (f *fleet) setWatchers() {
	f.watchers = findWatchers(f.inventory)
	for _, m := range f.members {
		for _, monitor := range f.externalMonitors(m.cluster) {
			m.watch.By = append(m.watch.By, monitor.Address)
		}
	}
}

// setWatchedClusters gives each monitor host the other clusters that it monitors, based on the whole inventory
// regardless of --limit. If the run does not configure a monitor host, that host gets only the clusters' names, because
// the rest of their inventory data has not been validated.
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
			if p.monitoring[monitor.Name] {
				watched = f.outlineCluster(cluster)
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

// outlineCluster describes a cluster for monitor hosts. The result contains no secrets.
func (f *fleet) outlineCluster(cluster string) runner.Watched {
	watched := runner.Watched{Name: cluster}
	for _, m := range f.managedMembers(cluster) {
		watched.Hosts = append(watched.Hosts, m.peer.Outline())
		for _, role := range m.roles {
			if a, ok := role.(runner.Rotator); ok && watched.Authority == "" {
				watched.Authority, watched.Next = a.Authority(), a.NextAuthority()
			}
		}
	}
	return watched
}

// managedMembers returns the hosts of a cluster that built-in playbooks set up.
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
			if entry.Role != monitorRole || p.options.Shows {
				continue
			}
			for _, host := range planned.Hosts {
				p.monitoring[host] = true
			}
		}
	}
}

// monitoredHosts returns the hosts of other clusters that are scraped by a monitor host that this run configures. They
// count as involved even if --limit excludes them, because an error in their variables would remove their scrape
// targets.
func (p *Plan) monitoredHosts() []*inventory.Host {
	inv := p.options.Inventory
	by, collecting := findWatchers(inv), map[string]bool{}
	for name := range p.monitoring {
		if host := inv.Host(name); isMonitor(host) {
			collecting[clusterName(host)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(inv.Hosts), func(host *inventory.Host) bool {
		return !collecting[by[clusterName(host)]] || !inv.InKnownGroup(host)
	})
}

// validateMonitored validates the sections that end up in a monitor host's files: the cluster's name and its CA.
func (p *Plan) validateMonitored() {
	for _, host := range p.monitoredHosts() {
		m := p.fleet.byName[host.Name]
		if p.monitoring[host.Name] || p.fleet.missingAddress[m.cluster] || p.options.Inventory.Broken() {
			continue
		}
		for _, entry := range p.options.Registry {
			if _, ok := m.roles[entry.Name].(runner.Rotator); ok || entry.Name == clusterRole {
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
				isMonitor(m.host)
		})
		for _, m := range f.managedMembers(cluster) {
			switch v := f.roleView(m, monitorRole); {
			case watchedBy(m.host) != by:
				v.Problem(watchedKey, "is %s for other hosts of %s, but not for %s: set it once, under all or in a group with "+
					"all hosts of the cluster", by, cluster, m.host.Name)
			case lost >= 0:
				v.Problem(watchedKey, "the monitor host %s of %s has no address of its own, so %s cannot allow it to connect: "+
					"run without --limit to see what is wrong", f.members[lost].host.Name, by, cluster)
			case len(m.watch.By) == 0:
				v.Problem(watchedKey, "the inventory has no cluster %q with a host in the group %s: use the cluster.name of the "+
					"cluster that contains the monitor hosts", by, runner.Monitors)
			}
		}
	}
}

// checkMonitorPasswords reports clusters whose exporters would reject the monitor hosts of another cluster.
func (p *Plan) checkMonitorPasswords(ctx context.Context) {
	f := p.fleet
	for _, cluster := range slices.Sorted(maps.Keys(f.watchers)) {
		for _, monitor := range f.externalMonitors(cluster) {
			for _, m := range f.managedMembers(cluster) {
				if (p.monitoring[m.host.Name] || p.monitoring[monitor.Name]) && f.secretsDiffer(ctx, m.host,
					f.byName[monitor.Name].host, monitorRole, "password") {
					f.roleView(m, monitorRole).Problem("password", "differs between %s and its monitor host %s, so no metrics "+
						"would be collected: set a single password under all", cluster, monitor.Name)
				}
			}
		}
	}
}

// secretsDiffer compares one secret of two hosts. It reads only that secret, and only if the hosts define it in
// different places.
func (f *fleet) secretsDiffer(ctx context.Context, a, b *inventory.Host, role, key string) bool {
	_, one := config.Get(a.Section(role), key)
	_, other := config.Get(b.Section(role), key)
	if one == other || one == nil || other == nil {
		return one != other
	}
	one, err := f.inventory.Files.Resolve(ctx, one, role+"."+key)
	if err == nil {
		other, err = f.inventory.Files.Resolve(ctx, other, role+"."+key)
	}
	f.problems.Absorb(err)
	return err == nil && one.Value != other.Value
}

// warnUnmonitored warns about clusters without monitoring when other clusters have a monitor host, since their faults
// would go unnoticed.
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
	if len(watching) == 0 || first == nil {
		return
	}
	f.problems.Warn(first.host.Pos(), "",
		"no monitor host watches %s: set `%s: {%s: %s}` under all to use the monitor hosts of %[4]s. site.yml then "+
			"installs exporters on the newly monitored hosts and restarts their etcd, one member at a time",
		joinFirstFew(clusters), monitorRole, watchedKey, watching[0])
}

// warnAboutWatchers warns if the run configures a cluster but excludes its external monitor hosts, and if a cluster
// without TLS would expose the shared exporter password.
func (p *Plan) warnAboutWatchers() {
	f := p.fleet
	applies := func(m *member) bool { return slices.Contains(p.applies[m.host.Name], monitorRole) }
	for _, cluster := range slices.Sorted(maps.Keys(f.watchers)) {
		if !slices.ContainsFunc(f.managedMembers(cluster), applies) {
			continue
		}
		for _, monitor := range f.externalMonitors(cluster) {
			if !p.options.Local && !applies(f.byName[monitor.Name]) {
				f.problems.Warn(config.Pos{}, "", "the run excludes %s, which watches %s: include it if hosts or services of "+
					"%[2]s are new or have changed", monitor.Name, cluster)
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
		return p.entryHasScope(entry, runner.OnWatchers)
	})
}

// inviteWatchers prepares a --limit run that needs the monitor hosts of other clusters. A monitor host is "invited" if
// the limit includes no other host of its own cluster. An invited host runs only the plays meant for monitor hosts.
func (p *Plan) inviteWatchers(plays []PlannedPlay, allowed []string) {
	o := p.options
	if o.Limit == "" || o.Local || !slices.ContainsFunc(plays, p.isForWatchers) {
		return
	}
	var missing []string
	needed, meant := p.watchersOf(allowed)
	for _, host := range o.Inventory.Hosts {
		switch cluster := clusterName(host); {
		case !isMonitor(host) || !needed[cluster]:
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
				"use -l '%s,%s', which does not change their own cluster. If they are down, add --skip-tags watchers instead, "+
				"and run site.yml on them when they are back", o.Limit, strings.Join(missing, ","))
	}
	for i, planned := range plays {
		if !p.isForWatchers(planned) {
			plays[i].Hosts = slices.DeleteFunc(planned.Hosts, p.isInvited)
		}
	}
}

// watchersOf looks at the non-monitor hosts in the list. needed is the set of clusters that monitor those hosts, and
// meant is the set of clusters that they belong to.
func (p *Plan) watchersOf(hosts []string) (needed, meant map[string]bool) {
	inv := p.options.Inventory
	by := findWatchers(inv)
	needed, meant = map[string]bool{}, map[string]bool{}
	for _, name := range hosts {
		if host := inv.Host(name); !isMonitor(host) && inv.InKnownGroup(host) {
			needed[by[clusterName(host)]], meant[clusterName(host)] = true, true
		}
	}
	return needed, meant
}

func (p *Plan) isInvited(host string) bool { return slices.Contains(p.invited, host) }
