package control

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/runner"
)

// validateSingle reports a run of several clusters with an action that is for one at a time.
// A plan that is only listed may have several clusters.
func (p *Plan) validateSingle() {
	if p.options.ListOnly {
		return
	}
	for entry, hosts := range p.entries() {
		if len(p.clusters(hosts)) > 1 && p.demands(entry, runner.OneCluster) {
			p.options.Problems.Add(config.Pos{File: "--limit"}, "",
				"%s is for one cluster at a time, so name the one that is meant: %s", p.options.Playbook.Path, p.choices(hosts))
			return
		}
	}
}

// clusters returns the names of the hosts' clusters, in the order of the hosts.
func (p *Plan) clusters(hosts []string) []string {
	var names []string
	for _, host := range hosts {
		if name := p.Cluster(host); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// choices says how to choose each of the hosts' clusters.
func (p *Plan) choices(hosts []string) string {
	var list []string
	for _, cluster := range p.clusters(hosts) {
		list = append(list, p.limitTo(cluster)+" ("+cluster+")")
	}
	return some(list)
}

// limitTo is the flag that chooses the hosts of some clusters, out of those of the run.
func (p *Plan) limitTo(clusters ...string) string {
	return "-l " + strings.Join(slices.DeleteFunc(slices.Clone(p.Hosts), func(host string) bool { return !slices.Contains(clusters, p.Cluster(host)) }), ",")
}
