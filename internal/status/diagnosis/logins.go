package diagnosis

import (
	"strings"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// listLoginRules ties a service's role that is locked out to that service alone. The fault may last for months, and
// must hide no other.
func listLoginRules() table {
	denied := codes(fault.ServiceLoginDenied)
	return table{
		{denied, requireRole("replicator", isSuspect), codes(fault.ReplicationRejected, fault.NotStreaming)},
		{denied, requireRole("pgbouncer", isAnywhere), codes(fault.PoolerLookupFailed, fault.LoginsRefused)},
		{denied, requireRole("postgres", isSameHost), codes(fault.CheckFailed, fault.StateUnknown)},
	}
}

// requireRole limits a rule to a cause whose object is ROLE or ROLE/DETAIL.
func requireRole(name string, where func(cause, e runner.Event) bool) func(cause, e runner.Event) bool {
	return func(cause, e runner.Event) bool {
		role, _, _ := strings.Cut(cause.Finding.Object, "/")
		return role == name && where(cause, e)
	}
}

// isReplicatedLockout reports whether the leader's fault is in a role that all members share.
func isReplicatedLockout(e runner.Event) bool {
	return e.Finding.Code == fault.ServiceLoginDenied && len(e.Finding.Hosts) > 1
}
