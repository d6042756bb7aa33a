// Package groups tells from a host's groups whether it has access to etcd and Patroni.
package groups

import (
	"slices"

	"github.com/pgrun/pgrun/runner"
)

// RunsService reports whether a host runs a service of the cluster. Such hosts take the maintenance lock in etcd and
// query Patroni.
func RunsService(host runner.Peer) bool {
	return slices.ContainsFunc([]string{"etcd", "postgres", "poolers", "balancers", "backup"}, host.In)
}

// IsOnlyMonitor reports whether a host only watches the cluster. It has no certificate for etcd, so it reboots without
// the maintenance lock, which interrupts no service.
func IsOnlyMonitor(host runner.Peer) bool { return host.In("monitor") && !RunsService(host) }
