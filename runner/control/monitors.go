package control

import "github.com/pgrun/pgrun/runner"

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
