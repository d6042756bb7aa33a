package control

import (
	"maps"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/runner"
)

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
		case len(f.clusters[m.cluster][runner.Monitors]) > 0 || f.watchers[m.cluster] != "" || !f.inventory.Involved(m.host) || !f.inventory.InKnownGroup(m.host):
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
	f.problems.Warn(first.host.Pos(), "", "no monitor host watches %s: write `%s: {%s: %s}` below all, and the monitor hosts of %[4]s do. "+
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
				f.problems.Warn(config.Pos{}, "", "the run leaves out %s, which watches %s: include it if hosts or services of %[2]s are new or have changed", monitor.Name, cluster)
			}
		}
		if f.outline(cluster).Authority == "" {
			f.problems.Warn(config.Pos{}, "", "%s has no TLS, so the exporters' password, which it shares with %s, crosses the network unencrypted: give it the section pki", cluster, f.watchers[cluster])
		}
	}
}
