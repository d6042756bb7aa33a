package pooling

import (
	"slices"

	"github.com/pgrun/pgrun/runner"
)

// IsOnBalancer reports whether the pooler is on a balancer, in front of HAProxy.
func IsOnBalancer(v *runner.View) bool { return !v.Host.In("postgres") }

// InFront reports whether poolers of the cluster log in to the leader over the network,
// and so need a password.
func InFront(v *runner.View) bool {
	return HasPooler(v, false)
}

// LogsIn reports whether this host needs pgbouncer.password. The password is needed when PgBouncer runs on the
// balancers of this cluster, or of the other cluster in a primary/standby pair.
func LogsIn(v *runner.View) bool {
	return InFront(v) || v.Host.In("postgres") &&
		slices.ContainsFunc(v.Partner().Group("poolers"), func(p runner.Peer) bool { return !p.In("postgres") })
}

// HasPooler reports whether the cluster has a pooler on a database host (if beside is true) or on another host (if it
// is false).
func HasPooler(v *runner.View, beside bool) bool {
	type place bool
	return runner.PerCluster(v, place(beside), func() bool {
		return slices.ContainsFunc(v.Group("poolers"), func(p runner.Peer) bool { return p.In("postgres") == beside })
	})
}

// LeftOut returns the hosts that need the same pgbouncer.password as this host, but that --limit excludes, or that are
// unreachable or have failed.
func LeftOut(o *runner.Observer) []string {
	if !InFront(o.View) {
		return nil
	}
	hosts := o.Group("poolers")
	if IsOnBalancer(o.View) {
		hosts = append(hosts, o.Group("postgres")...)
	}
	var names []string
	for _, p := range hosts {
		if one := []runner.Peer{p}; len(o.Unreached(one)) > 0 || o.AllLeft(one) {
			names = append(names, p.Name)
		}
	}
	return names
}
