// Package identity compares a running member's identity with the one in the inventory.
package identity

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// Identity is a member's name, data directory and addresses. No single source provides all fields, so those left empty
// in an observed Identity are not compared.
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
	stopAll = "on all hosts of the group postgres, the leader last, run `sudo systemctl stop patroni`; " +
		"then run site.yml on all hosts"
	moveAll = "or, to change the port, plan an outage, and " + stopAll
)

// Compare returns a refusal for the first difference that cannot safely be applied to a running member.
func Compare(observed, wanted Identity) error {
	switch changes := describeChanges(observed, wanted); {
	case changes != "":
		return runner.Refusing("Patroni runs here with an identity that differs from the inventory's").
			Because("%s. At its next start it would be a different member, or would not find its data", changes).
			Next("revert the change").
			Next("or, if the change is intended, switch over if this host is the leader, and run "+
				"`sudo systemctl stop patroni` on %s", wanted.Name).
			Next("then move any affected data, and run again")
	case len(observed.EtcdHosts) > 0 && !shareAddress(observed.EtcdHosts, wanted.EtcdHosts):
		return runner.Refusing("Patroni runs here with the etcd hosts %s, but none of them is left in the group etcd",
			strings.Join(observed.EtcdHosts, ", ")).
			Because("a different etcd has no leader key, so a member that restarts would become a second leader").
			Next("add these hosts back to the group, alongside the new ones, and run `pgrun site.yml`").
			Next("remove the old hosts from etcd one at a time, with `pgrun remove-node.yml -t etcd -e host=NAME`").
			Next("or, if it is the same etcd at another address, " + stopAll).
			Next("or, if the old etcd is lost for good, do the same, which installs etcd, and then run " +
				"`pgrun rebuild-etcd.yml`")
	case hasChanged(observed.RestPort, wanted.RestPort):
		return runner.Refusing("Patroni's REST API listens here on port %d, but patroni.rest_port is %d", observed.RestPort,
			wanted.RestPort).
			Because("until the balancers have the new port, they would find no server").
			Next("set rest_port: %d", observed.RestPort).Next(moveAll)
	case hasChanged(observed.Address.Unmap(), wanted.Address.Unmap()):
		return runner.Refusing("Patroni of %s runs at %s, but the inventory specifies %s", wanted.Name, observed.Address,
			wanted.Address).
			Because("the other members would no longer accept connections from %s", observed.Address).
			Next("restore the old address").
			Next("or, to move the host, first run `sudo systemctl stop patroni` on %s", wanted.Name)
	case hasChanged(observed.Rest.Scheme, wanted.Rest.Scheme):
		return runner.Refusing("Patroni of %s listens at %s, which does not match pki.members", wanted.Name, observed.Rest).
			Because("TLS between the members cannot be turned off").
			Next("revert the change, on all hosts of the cluster")
	case hasChanged(observed.Port, wanted.Port):
		return runner.Refusing("PostgreSQL of %s listens on port %d, but postgres.port is %d", wanted.Name, observed.Port,
			wanted.Port).
			Because("members would switch to the new port one at a time, and clients behind the balancers would not be able "+
				"to write until the last member has switched").
			Next("set port: %d", observed.Port).Next(moveAll)
	}
	return nil
}

func hasChanged[T comparable](observed, wanted T) bool {
	var unknown T
	return observed != unknown && observed != wanted
}

// describeChanges lists the differences that would make the host a different member.
func describeChanges(observed, wanted Identity) string {
	var list []string
	for _, c := range []struct{ what, key, before, now string }{
		{"the cluster's name", "cluster.name", observed.Cluster, wanted.Cluster},
		{"the namespace", "patroni.namespace", observed.Namespace, wanted.Namespace},
		{"the member's name", "the host's name", observed.Name, wanted.Name},
		{"the data directory", "postgres.data_dir and cluster.postgres_version", observed.DataDir, wanted.DataDir},
		{"the protocol for etcd", "pki.members", observed.EtcdScheme, wanted.EtcdScheme},
	} {
		if hasChanged(c.before, c.now) {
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
