package control

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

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
			o.Problems.Warn(config.Pos{}, "", "%s takes part only for the clusters that it watches: its own, %s, stays as it is", host.Name, cluster)
		}
	}
	if len(missing) > 0 {
		o.Problems.Add(config.Pos{File: "--limit"}, "", "the monitor hosts that watch a cluster take part in this playbook, or they would get no more metrics from it. "+
			"Their own cluster stays as it is: write -l '%s,%s'. If they are down, add --skip-tags watchers instead, and run site.yml on them when they are back", o.Limit, strings.Join(missing, ","))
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
