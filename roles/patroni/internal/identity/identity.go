// Package identity compares what a running member is with what the inventory makes it.
package identity

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// Identity is who a member is, and where it and the others find each other. No source tells all of it: what an
// observed one leaves empty is not compared.
type Identity struct {
	Cluster, Namespace, Name, DataDir string

	EtcdScheme string
	EtcdHosts  []string // with their ports
	Address    netip.Addr
	RestPort   int
	Rest       runner.Address // only its scheme is compared
	Port       int            // of PostgreSQL
}

const (
	stopAll = "`systemctl stop patroni` on all hosts of the group postgres, the leader last, and then "
	moveAll = "or, to move it, plan an outage: " + stopAll + "run site.yml on all hosts"
)

// Compare refuses the first difference that a running member would not survive.
func Compare(observed, wanted Identity) error {
	switch changes := changes(observed, wanted); {
	case changes != "":
		return runner.Refusing("Patroni runs here with another identity than the inventory now says: %s", changes).
			Because("at its next start it would be another member, or without its data").
			Next("take the change back").
			Next("or, if it is meant, switch over if this host leads, run `systemctl stop patroni` here, " +
				"move what has to move, and run again")
	case len(observed.EtcdHosts) > 0 && !shareAddress(observed.EtcdHosts, wanted.EtcdHosts):
		return runner.Refusing("Patroni runs here with the etcd of %s, and none of them is left in the group etcd",
			strings.Join(observed.EtcdHosts, ", ")).
			Because("another etcd knows no leader, so a member that restarts would lead beside the present one").
			Next("put these hosts back into the group, beside the new ones, and run site.yml").
			Next("take them out of etcd one after the other: `pgrun remove-node.yml -t etcd -e host=NAME`").
			Next("or, if it is the same etcd at another address, run " + stopAll + "site.yml on all hosts")
	case differs(observed.RestPort, wanted.RestPort):
		return runner.Refusing("Patroni's REST API answers here on port %d, and patroni.rest_port is %d", observed.RestPort,
			wanted.RestPort).
			Because("until the balancers have the new port, they would find no server").
			Next("write rest_port: %d", observed.RestPort).Next(moveAll)
	case differs(observed.Address.Unmap(), wanted.Address.Unmap()):
		return runner.Refusing("Patroni of %s runs at %s, and the inventory says %s", wanted.Name, observed.Address,
			wanted.Address).
			Because("the other members would no longer accept connections from %s", observed.Address).
			Next("put the old address back").
			Next("or, to move the host, run `systemctl stop patroni` on it first")
	case differs(observed.Rest.Scheme, wanted.Rest.Scheme):
		return runner.Refusing("Patroni of %s answers at %s, and pki.members says otherwise", wanted.Name, observed.Rest).
			Because("a cluster that exists cannot change how its members speak with each other").
			Next("take the change back, on all hosts of the cluster")
	case differs(observed.Port, wanted.Port):
		return runner.Refusing("PostgreSQL of %s listens on port %d, and postgres.port is %d", wanted.Name, observed.Port,
			wanted.Port).
			Because("members would take the new port one after the other, and clients behind the balancers would not be able "+
				"to write until the last has it").
			Next("write port: %d", observed.Port).Next(moveAll)
	}
	return nil
}

func differs[T comparable](observed, wanted T) bool {
	var unknown T
	return observed != unknown && observed != wanted
}

// changes names the differences that make it another member.
func changes(observed, wanted Identity) string {
	var list []string
	for _, c := range []struct{ what, key, before, now string }{
		{"the cluster's name", "cluster.name", observed.Cluster, wanted.Cluster},
		{"the namespace", "patroni.namespace", observed.Namespace, wanted.Namespace},
		{"the member's name", "the host's name", observed.Name, wanted.Name},
		{"the data folder", "postgres.data_dir and cluster.postgres_version", observed.DataDir, wanted.DataDir},
		{"the way to etcd", "pki.members", observed.EtcdScheme, wanted.EtcdScheme},
	} {
		if differs(c.before, c.now) {
			list = append(list, fmt.Sprintf("%s was %s and is %s (%s)", c.what, c.before, c.now, c.key))
		}
	}
	return strings.Join(list, "; ")
}

func shareAddress(a, b []string) bool {
	return slices.ContainsFunc(a, func(one string) bool {
		return slices.ContainsFunc(b, func(other string) bool { return addressOf(one) == addressOf(other) })
	})
}

func addressOf(host string) string {
	address, _, _ := net.SplitHostPort(host)
	return address
}
