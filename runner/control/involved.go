package control

import (
	"net/netip"
	"slices"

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

// resolveAll resolves an inventory for no run in particular: all clusters count.
func resolveAll(inv *inventory.Inventory, registry runner.Registry, problems *config.Problems) *fleet {
	inv.Groups = registry.Groups()
	var hosts []*inventory.Host
	for _, host := range inv.Hosts {
		if inv.InKnownGroup(host) {
			hosts = append(hosts, host)
		}
	}
	return resolve(inv, registry, hosts, problems)
}

// decodeAll decodes the sections of all hosts, and first of those that are involved: what
// is wrong with a section is reported where it is decoded first.
func (f *fleet) decodeAll() {
	addresses := map[string][]netip.Addr{}
	for _, involved := range []bool{true, false} {
		for _, host := range f.inventory.Hosts {
			if f.inventory.Involved(host) != involved {
				continue
			}
			m := f.decode(host)
			f.byName[host.Name] = m
			address := m.peer.Address
			switch {
			case !involved:
				m.apart = !address.IsValid() || slices.Contains(addresses[m.cluster], address)
			case !address.IsValid():
				f.lost[m.cluster] = true
			}
			addresses[m.cluster] = append(addresses[m.cluster], address)
		}
	}
	for _, host := range f.inventory.Hosts {
		f.members = append(f.members, f.byName[host.Name])
	}
}
