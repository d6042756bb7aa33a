package control

import (
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// sharing knows which clusters share machines, directly or through others. Each cluster leads to
// another of its set, except the one that stands for the set.
type sharing map[string]string

func sharingOf(inv *inventory.Inventory) sharing {
	s := sharing{}
	for _, host := range inv.Hosts {
		owner := inv.Host(clusterValue(host, guestKey))
		if owner == nil {
			continue
		}
		if from, to := s.set(clusterName(host)), s.set(clusterName(owner)); from != to {
			s[from] = to
		}
	}
	return s
}

// set returns the same name for all clusters that share machines.
func (s sharing) set(cluster string) string {
	for s[cluster] != "" {
		cluster = s[cluster]
	}
	return cluster
}

// bySharing is byCluster, with clusters that share machines counted as one.
func (p *Plan) bySharing(hosts []string) map[string][]string {
	s, sets := sharingOf(p.options.Inventory), map[string][]string{}
	for _, host := range hosts {
		set := s.set(p.Cluster(host))
		sets[set] = append(sets[set], host)
	}
	return sets
}

// validateShared reports an action for all clusters of a machine if the run lacks some of their hosts.
func (p *Plan) validateShared(role, action string, hosts []string) {
	s, inRun := sharingOf(p.options.Inventory), p.bySharing(hosts)
	for _, guest := range p.fleet.members {
		set := s.set(guest.cluster)
		if !guest.peer.Guest() || len(inRun[set]) == 0 {
			continue
		}
		var missing []string
		for _, m := range p.fleet.members {
			if s.set(m.cluster) == set && !slices.Contains(hosts, m.host.Name) && runner.WantsAction(m.roles[role], action, p.fleet.view(m, role)) {
				missing = append(missing, m.host.Name)
			}
		}
		if len(missing) > 0 {
			p.options.Problems.Add(config.Pos{}, "", "several clusters share %s, so %s must have one version in all of them, and this run leaves out %s: include these hosts, or add --skip-tags %[2]s",
				guest.peer.GuestOf, role, some(missing))
			return
		}
	}
}

// tellOwners warns of guests that are set up without their owners.
func (p *Plan) tellOwners() {
	for _, name := range p.Hosts {
		if owner := p.fleet.byName[name].peer.GuestOf; owner != "" && len(p.applies[name]) > 0 && len(p.applies[owner]) == 0 {
			p.options.Problems.Warn(config.Pos{}, "", "the run leaves out %s, which installs the packages and opens the ports of %s: include it if hosts or ports of %s have changed", owner, name, p.Cluster(name))
		}
	}
}

// ownersFirst is each, but a guest begins when its owner has ended: it needs the owner's packages.
func (r *run) ownersFirst(links []*link, do func(*link)) {
	ended := make(map[string]chan struct{}, len(links))
	for _, l := range links {
		ended[l.host] = make(chan struct{})
	}
	r.each(links, func(l *link) {
		defer close(ended[l.host])
		if owner, there := ended[r.plan.fleet.byName[l.host].peer.GuestOf]; there {
			if <-owner; r.isStopped() {
				return
			}
		}
		do(l)
	})
}
