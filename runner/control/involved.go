package control

import (
	"cmp"
	"net/netip"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// involved returns the hosts whose problems stop a run: its own, and the others of their
// clusters. An inventory may have further clusters, and hosts that pgrun cannot even reach.
func involved(inv *inventory.Inventory, plays []PlannedPlay) []*inventory.Host {
	chosen, clusters := map[string]bool{}, map[string]bool{}
	shares := sharingOf(inv) // a mistake in the cluster of a guest would close its ports at the owner
	for _, planned := range plays {
		for _, name := range planned.Hosts {
			if !chosen[name] {
				chosen[name], clusters[shares.set(clusterName(inv.Host(name)))] = true, true
			}
		}
	}
	var hosts []*inventory.Host
	for _, host := range inv.Hosts {
		if chosen[host.Name] || clusters[shares.set(clusterName(host))] && inv.InKnownGroup(host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// resolveAll resolves an inventory for no run in particular: all clusters count. Past a limit
// the fleet is empty.
func resolveAll(inv *inventory.Inventory, registry runner.Registry, problems *config.Problems) *fleet {
	inv.Groups = registry.Groups()
	if crowded(inv, problems) {
		return &fleet{}
	}
	var hosts []*inventory.Host
	for _, host := range inv.Hosts {
		if inv.InKnownGroup(host) {
			hosts = append(hosts, host)
		}
	}
	return cmp.Or(resolve(inv, registry, hosts, problems), &fleet{})
}

// decodeAll decodes the sections of all hosts, and first of those that are involved: what
// is wrong with a section is reported where it is decoded first. It returns false if it gives up.
func (f *fleet) decodeAll() bool {
	type seat struct {
		cluster string
		address netip.Addr
	}
	taken := map[seat]bool{}
	for _, involved := range []bool{true, false} {
		for _, host := range f.inventory.Hosts {
			if f.inventory.Involved(host) != involved {
				continue
			}
			if f.givesUp() {
				return false
			}
			m := f.decode(host)
			f.byName[host.Name] = m
			address := m.peer.Address
			switch {
			case !involved:
				m.apart = !address.IsValid() || taken[seat{m.cluster, address}]
			case !address.IsValid():
				f.lost[m.cluster] = true
			}
			taken[seat{m.cluster, address}] = true
		}
	}
	for _, host := range f.inventory.Hosts {
		f.members = append(f.members, f.byName[host.Name])
	}
	return true
}
