package control

import (
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
)

const (
	// maxMembers limits the hosts of one cluster. Each is checked against all others.
	maxMembers = 10_000
	// maxProblems is where the search for problems ends. Only the first ones are printed anyway.
	maxProblems = 2000
)

// crowded reports a cluster with too many hosts, and returns whether there is one.
func crowded(inv *inventory.Inventory, problems *config.Problems) bool {
	members := map[string]int{}
	for _, host := range inv.Hosts {
		if !inv.InKnownGroup(host) {
			continue
		}
		cluster := clusterName(host)
		if members[cluster]++; members[cluster] > maxMembers {
			problems.Add(host.Pos(), "", "the cluster %s has more than %d hosts: correct the range, "+
				"or give each cluster its own cluster.name", cluster, maxMembers)
			return true
		}
	}
	return false
}

// givesUp reports whether there are so many problems that no more are looked for, and says so.
func (f *fleet) givesUp() bool {
	if f.problems.Count() < maxProblems {
		return false
	}
	f.problems.Add(config.Pos{}, "", "the inventory has %d problems or more, so not all of it was checked", maxProblems)
	return true
}
