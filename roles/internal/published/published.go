// Package published has what the role haproxy shares with the roles of other hosts.
package published

import (
	"github.com/pgrun/pgrun/runner"
)

// HAProxy describes a host in the group balancers.
type HAProxy struct {
	// Address is one of HAProxy's listen addresses, at which a client reaches this particular balancer.
	Address    string
	WritesPort int
	Ports      []int // all ports that HAProxy listens on
}

// HAProxyOf returns the data that the haproxy role publishes for host p, and whether there is any.
func HAProxyOf(p runner.Peer) (HAProxy, bool) { return runner.Published[HAProxy](p, "haproxy") }
