package haproxy

import (
	"slices"

	"github.com/pgrun/pgrun/runner"
)

const (
	// direct is the proxy that reaches the leader's PostgreSQL past the pooler on its host.
	direct            = "direct"
	defaultDirectPort = 5004
	// directConnections is the most that this port adds to HAProxy's global limit. PostgreSQL has few connections beside
	// the pools, and HAProxy rejects a configuration for which it cannot get the file descriptors.
	directConnections = 200
)

// directPort returns 0 if the balancer has no such port.
func (r *Role) directPort(v *runner.View) int {
	type membersPool struct{}
	isPooled := runner.PerCluster(v, membersPool{}, func() bool {
		return slices.ContainsFunc(v.Group("poolers"), func(p runner.Peer) bool { return p.In("postgres") })
	})
	// An inventory from before this port may use its number for another one.
	others := []int{r.WritesPort, r.ReplicasPort, r.SynchronousPort, r.AsynchronousPort, r.StatisticsPort}
	if !isPooled || r.DirectPort == defaultDirectPort && slices.Contains(others, r.DirectPort) {
		return 0
	}
	return r.DirectPort
}
