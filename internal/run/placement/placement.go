// Package placement reads the keys that put a host into a cluster, and that relate clusters to each other. The roles
// declare those keys, but cannot read them for the engine: it must group the hosts before it decodes their sections.
package placement

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// ClusterName returns the name of a host's cluster.
func (k Keys) ClusterName(host *inventory.Host) string { return cmp.Or(k.Cluster.Of(host), "main") }

// StandbySources maps each standby cluster to its source.
func (k Keys) StandbySources(inv *inventory.Inventory) map[string]string {
	of := map[string]string{}
	for _, host := range slices.Backward(inv.Hosts) { // the first host wins
		if source := k.Source.Of(host); source != "" && inv.InKnownGroup(host) {
			of[k.ClusterName(host)] = source
		}
	}
	return of
}

// FindPartners maps each standby cluster to its source in the inventory, and each source to its standby.
func (k Keys) FindPartners(inv *inventory.Inventory) map[string]string {
	of, other := k.StandbySources(inv), map[string]string{}
	for _, standby := range slices.Sorted(maps.Keys(of)) {
		source := of[standby]
		known := slices.ContainsFunc(inv.Hosts, func(h *inventory.Host) bool { return k.ClusterName(h) == source })
		if known && of[source] == "" && other[source] == "" {
			other[standby], other[source] = source, standby
		}
	}
	return other
}

// IsMonitor reports whether a host is a monitor host.
func IsMonitor(host *inventory.Host) bool { return slices.Contains(host.Groups, runner.Monitors) }

// FindWatchers maps each externally monitored cluster to the cluster that monitors it. A cluster is externally
// monitored if it names a watcher and has no monitor host of its own.
func (k Keys) FindWatchers(inv *inventory.Inventory) map[string]string {
	by := map[string]string{}
	for _, host := range slices.Backward(inv.Hosts) { // the first host wins
		if name := k.Watcher.Of(host); name != "" && inv.InKnownGroup(host) {
			by[k.ClusterName(host)] = name
		}
	}
	for _, host := range inv.Hosts {
		if IsMonitor(host) {
			delete(by, k.ClusterName(host))
		}
	}
	return by
}
