package control

import (
	"context"
	"maps"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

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
				v.Problem(watchedKey, "is %s for other hosts of %s, but not for %s: write it once, below all or in a group with all hosts of the cluster", by, cluster, m.host.Name)
			case lost >= 0:
				v.Problem(watchedKey, "the monitor host %s of %s has no address of its own, so %s cannot let it in: a run without --limit says what is wrong", f.members[lost].host.Name, by, cluster)
			case len(m.watch.By) == 0:
				v.Problem(watchedKey, "the inventory has no cluster %q with a host in the group %s: write the cluster.name of the monitor hosts", by, runner.Monitors)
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
				if (p.monitoring[m.host.Name] || p.monitoring[monitor.Name]) && f.passwordsDiffer(ctx, m.host, f.byName[monitor.Name].host) {
					f.view(m, monitorRole).Problem("password", "is not the same in %s as on %s, which watches that cluster and would get no metrics: write one password below all, and no other", cluster, monitor.Name)
				}
			}
		}
	}
}

// passwordsDiffer reads no other secret than the exporters' password, and that only if the hosts
// have it from different places.
func (f *fleet) passwordsDiffer(ctx context.Context, a, b *inventory.Host) bool {
	_, one := config.Get(a.Section(monitorRole), "password")
	_, other := config.Get(b.Section(monitorRole), "password")
	if one == other || one == nil || other == nil {
		return one != other
	}
	one, err := f.inventory.Files.Resolve(ctx, one, monitorRole+".password")
	if err == nil {
		other, err = f.inventory.Files.Resolve(ctx, other, monitorRole+".password")
	}
	f.problems.Absorb(err)
	return err == nil && one.Value != other.Value
}
