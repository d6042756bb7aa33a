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
	return slices.ContainsFunc(p.setups[host].Watch.Clusters, func(w runner.Watched) bool {
		return w.Name == cluster && w.InRun
	})
}

// findMonitoring notes the hosts on which the plays may change what gives or collects metrics.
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

// described returns the hosts of other clusters that the run describes to a monitor host. They are
// involved even if --limit leaves them out: a mistake in their variables would cost them their
// targets.
func (p *Plan) described() []*inventory.Host {
	inv := p.options.Inventory
	by, collecting := watchers(inv), map[string]bool{}
	for name := range p.monitoring {
		if host := inv.Host(name); isMonitor(host) {
			collecting[clusterName(host)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(inv.Hosts), func(host *inventory.Host) bool {
		return !collecting[by[clusterName(host)]] || !inv.InKnownGroup(host)
	})
}

// validateDescribed checks the sections that end up in the files of a monitor host: the name of
// the cluster, and its authority.
func (p *Plan) validateDescribed() {
	for _, host := range p.described() {
		m := p.fleet.byName[host.Name]
		if p.monitoring[host.Name] || p.fleet.lost[m.cluster] || p.options.Inventory.Broken() {
			continue
		}
		for _, entry := range p.options.Registry {
			if _, ok := m.roles[entry.Name].(runner.Rotator); ok || entry.Name == clusterRole {
				m.roles[entry.Name].Validate(p.fleet.view(m, entry.Name))
			}
		}
	}
}

// checkWatchers reports clusters that name one which cannot watch them, or whose hosts disagree.
func (f *fleet) checkWatchers() {
	for _, cluster := range slices.Sorted(maps.Keys(f.watchers)) {
		by := f.watchers[cluster]
		lost := slices.IndexFunc(f.members, func(m *member) bool { return m.cluster == by && m.apart && isMonitor(m.host) })
		for _, m := range f.served(cluster) {
			switch v := f.view(m, monitorRole); {
			case watchedBy(m.host) != by:
				v.Problem(watchedKey, "is %s for other hosts of %s, but not for %s: write it once, below all or in a group with "+
					"all hosts of the cluster", by, cluster, m.host.Name)
			case lost >= 0:
				v.Problem(watchedKey, "the monitor host %s of %s has no address of its own, so %s cannot let it in: a run "+
					"without --limit says what is wrong", f.members[lost].host.Name, by, cluster)
			case len(m.watch.By) == 0:
				v.Problem(watchedKey, "the inventory has no cluster %q with a host in the group %s: write the cluster.name of "+
					"the monitor hosts", by, runner.Monitors)
			}
		}
	}
}

// comparePasswords reports clusters whose exporters would refuse the monitor hosts of another one.
func (p *Plan) comparePasswords(ctx context.Context) {
	f := p.fleet
	for _, cluster := range slices.Sorted(maps.Keys(f.watchers)) {
		for _, monitor := range f.watching(cluster) {
			for _, m := range f.served(cluster) {
				if (p.monitoring[m.host.Name] || p.monitoring[monitor.Name]) && f.secretsDiffer(ctx, m.host,
					f.byName[monitor.Name].host, monitorRole, "password") {
					f.view(m, monitorRole).Problem("password", "is not the same in %s as on %s, which watches that cluster and "+
						"would get no metrics: write one password below all, and no other", cluster, monitor.Name)
				}
			}
		}
	}
}

// secretsDiffer reads no other secret than that of the key, and that only if the hosts
// have it from different places.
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

// tellUnwatched warns of clusters that no monitor host watches where others have one: nobody is
// told of their faults.
func (f *fleet) tellUnwatched() {
	var watching, clusters []string
	var first *member
	told := map[string]bool{}
	for _, m := range f.members {
		switch {
		case m.peer.In(runner.Monitors):
			watching = append(watching, m.cluster)
		case len(f.clusters[m.cluster][runner.Monitors]) > 0 || f.watchers[m.cluster] != "" ||
			!f.inventory.Involved(m.host) || !f.inventory.InKnownGroup(m.host):
		case !told[m.cluster]:
			told[m.cluster], clusters = true, append(clusters, m.cluster)
			if first == nil {
				first = m
			}
		}
	}
	if len(watching) == 0 || first == nil {
		return
	}
	f.problems.Warn(first.host.Pos(), "",
		"no monitor host watches %s: write `%s: {%s: %s}` below all, and the monitor hosts of %[4]s do. "+
			"site.yml then installs exporters there, and restarts etcd, one member at a time",
		some(clusters), monitorRole, watchedKey, watching[0])
}

// tellOfWatchers warns of watched clusters that are set up without their monitor hosts, and of
// those that give the password of the others away.
func (p *Plan) tellOfWatchers() {
	f := p.fleet
	applies := func(m *member) bool { return slices.Contains(p.applies[m.host.Name], monitorRole) }
	for _, cluster := range slices.Sorted(maps.Keys(f.watchers)) {
		if !slices.ContainsFunc(f.served(cluster), applies) {
			continue
		}
		for _, monitor := range f.watching(cluster) {
			if !p.options.Local && !applies(f.byName[monitor.Name]) {
				f.problems.Warn(config.Pos{}, "", "the run leaves out %s, which watches %s: include it if hosts or services of "+
					"%[2]s are new or have changed", monitor.Name, cluster)
			}
		}
		if f.outline(cluster).Authority == "" {
			f.problems.Warn(config.Pos{}, "", "%s has no TLS, so the exporters' password, which it shares with %s, crosses "+
				"the network unencrypted: give it the section pki", cluster, f.watchers[cluster])
		}
	}
}

// forWatchers reports whether a play is for the monitor hosts of other clusters.
func (p *Plan) forWatchers(planned PlannedPlay) bool {
	return slices.ContainsFunc(planned.Play.Roles, func(entry playbooks.RoleEntry) bool {
		return p.demands(entry, runner.OnWatchers)
	})
}

// inviteWatchers prepares a limited run in which the monitor hosts of other clusters take part. They
// are only invited if --limit has no other host of their own cluster, and then get only the plays that
// are for them.
func (p *Plan) inviteWatchers(plays []PlannedPlay, allowed []string) {
	o := p.options
	if o.Limit == "" || o.Local || !slices.ContainsFunc(plays, p.forWatchers) {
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
				"%s takes part only for the clusters that it watches: its own, %s, stays as it is", host.Name, cluster)
		}
	}
	if len(missing) > 0 {
		o.Problems.Add(config.Pos{File: "--limit"}, "",
			"the monitor hosts that watch a cluster take part in this playbook, or they would get no more metrics from it. "+
				"Their own cluster stays as it is: write -l '%s,%s'. If they are down, add --skip-tags watchers instead, and run "+
				"site.yml on them when they are back", o.Limit, strings.Join(missing, ","))
	}
	for i, planned := range plays {
		if !p.forWatchers(planned) {
			plays[i].Hosts = slices.DeleteFunc(planned.Hosts, p.isInvited)
		}
	}
}

// watchersOf returns the other clusters that watch some hosts, and the clusters that have more
// than their monitor hosts among them.
func (p *Plan) watchersOf(hosts []string) (needed, meant map[string]bool) {
	inv := p.options.Inventory
	by := watchers(inv)
	needed, meant = map[string]bool{}, map[string]bool{}
	for _, name := range hosts {
		if host := inv.Host(name); !isMonitor(host) && inv.InKnownGroup(host) {
			needed[by[clusterName(host)]], meant[clusterName(host)] = true, true
		}
	}
	return needed, meant
}

func (p *Plan) isInvited(host string) bool { return slices.Contains(p.invited, host) }
