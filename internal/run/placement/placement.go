// Package placement reads the keys that put a host into a cluster, and that relate clusters to each other. No role can
// do that for the engine: it must group the hosts before it decodes their sections.
package placement

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// ClusterRole is the role whose section holds the cluster's name.
const ClusterRole = "cluster"

// ClusterName returns the name of a host's cluster.
func ClusterName(host *inventory.Host) string {
	return cmp.Or(readKey(host, ClusterRole, "name"), "main")
}

// SiteOf returns a host's cluster.site, or "".
func SiteOf(host *inventory.Host) string { return readKey(host, ClusterRole, "site") }

// OwnerOf returns a host's cluster.guest_of, or "".
func OwnerOf(host *inventory.Host) string { return readKey(host, ClusterRole, GuestKey) }

// StandbyOf returns a host's cluster.standby_of, or "".
func StandbyOf(host *inventory.Host) string { return readKey(host, ClusterRole, StandbyKey) }

// GuestKey is the key in a guest's cluster section that names the owner of its machine.
const GuestKey = "guest_of"

// StandbyKey is the key in the cluster section that names the initial source of a standby cluster. Its value is a
// cluster name or a URI; their syntax never overlaps.
const StandbyKey = "standby_of"

// StandbySources maps each standby cluster to its source.
func StandbySources(inv *inventory.Inventory) map[string]string {
	of := map[string]string{}
	for _, host := range slices.Backward(inv.Hosts) { // the first host wins
		if source := StandbyOf(host); source != "" && inv.InKnownGroup(host) {
			of[ClusterName(host)] = source
		}
	}
	return of
}

// FindPartners maps each standby cluster to its source in the inventory, and each source to its standby.
func FindPartners(inv *inventory.Inventory) map[string]string {
	of, other := StandbySources(inv), map[string]string{}
	for _, standby := range slices.Sorted(maps.Keys(of)) {
		source := of[standby]
		known := slices.ContainsFunc(inv.Hosts, func(h *inventory.Host) bool { return ClusterName(h) == source })
		if known && of[source] == "" && other[source] == "" {
			other[standby], other[source] = source, standby
		}
	}
	return other
}

// The role and key of the setting pgmonitor.watched_by, which names the cluster whose monitor hosts monitor this
// cluster.
const (
	MonitorRole = "pgmonitor"
	WatchedKey  = "watched_by"
)

// WatchedBy returns a host's pgmonitor.watched_by, or "".
func WatchedBy(host *inventory.Host) string { return readKey(host, MonitorRole, WatchedKey) }

func readKey(host *inventory.Host, role, key string) string {
	if _, value := yamlnode.Get(host.Section(role), key); value != nil && !yamlnode.IsNull(value) {
		return value.Value
	}
	return ""
}

// IsMonitor reports whether a host is a monitor host.
func IsMonitor(host *inventory.Host) bool { return slices.Contains(host.Groups, runner.Monitors) }

// FindWatchers maps each externally monitored cluster to the cluster that monitors it. A cluster is externally
// monitored if it sets watched_by and has no monitor host of its own.
func FindWatchers(inv *inventory.Inventory) map[string]string {
	by := map[string]string{}
	for _, host := range slices.Backward(inv.Hosts) { // the first host wins
		if name := WatchedBy(host); name != "" && inv.InKnownGroup(host) {
			by[ClusterName(host)] = name
		}
	}
	for _, host := range inv.Hosts {
		if IsMonitor(host) {
			delete(by, ClusterName(host))
		}
	}
	return by
}
