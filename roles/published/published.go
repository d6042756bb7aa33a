// Package published defines the data that the roles etcd, patroni and haproxy share with roles on other hosts of their
// cluster. To locate any role's service, use the claims of a runner.Peer.
package published

import (
	"net/url"
	"strconv"

	"github.com/pgrun/pgrun/runner"
)

// Etcd describes the member on a host in the group etcd.
type Etcd struct {
	Name      string
	ClientURL string
	PeerURL   string
	DataDir   string
}

// Ports returns the ports that the member listens on.
func (e Etcd) Ports() []int {
	var ports []int
	for _, address := range []string{e.ClientURL, e.PeerURL} {
		if u, err := url.Parse(address); err == nil {
			port, _ := strconv.Atoi(u.Port()) // always valid: the role etcd wrote it
			ports = append(ports, port)
		}
	}
	return ports
}

// Patroni describes a host in the group postgres: the ports of its PostgreSQL and its REST API, and what balancers need
// for their health checks.
type Patroni struct {
	RESTPort     int
	PostgresPort int
	// RTO is the preset that determines, for Patroni and the balancers, how soon a lost leader is replaced: fast, norm,
	// safe or wide.
	RTO string
	// Synchronous is the synchronous mode: "off", "on" or "quorum". The setting "auto" is published as "off" or "on",
	// since support for quorum mode is known only on the hosts.
	Synchronous string
	// DataDir is PostgreSQL's data directory.
	DataDir string
	Shared  Shared
}

// Shared holds digests of the settings that must be equal on all members.
type Shared struct{ Settings, Parameters, Roles, Databases string }

// HAProxy describes a host in the group balancers.
type HAProxy struct {
	// Address is one of HAProxy's listen addresses, at which a client reaches this particular balancer.
	Address    string
	WritesPort int
	Ports      []int // all ports that HAProxy listens on
}

// EtcdOf returns the data that the etcd role publishes for host p, and whether there is any.
func EtcdOf(p runner.Peer) (Etcd, bool) { return runner.Published[Etcd](p, "etcd") }

// PatroniOf returns the data that the patroni role publishes for host p, and whether there is any.
func PatroniOf(p runner.Peer) (Patroni, bool) { return runner.Published[Patroni](p, "patroni") }

// HAProxyOf returns the data that the haproxy role publishes for host p, and whether there is any.
func HAProxyOf(p runner.Peer) (HAProxy, bool) { return runner.Published[HAProxy](p, "haproxy") }
