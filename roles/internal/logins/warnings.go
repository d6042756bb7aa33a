package logins

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/runner"
)

// WarnOfPorts warns, for the section postgres, of each rule that does not work on a port of a balancer or a pooler.
func (p Policy) WarnOfPorts(v *runner.View) {
	for i, r := range p.Rules {
		if slices.Equal(r.Databases, []string{"replication"}) || r.Network.Addr().IsLoopback() {
			continue // these clients connect to PostgreSQL itself
		}
		key := fmt.Sprintf("hba[%d]", i)
		for host := range v.Each("balancers") {
			if why := p.explainBalancer(r, host); why != "" {
				v.Warning(key, "does not apply on %s of %s: %s", formatPorts(clientPorts(host, "haproxy")), host.Name, why)
				break
			}
		}
		for host := range v.Each("poolers") {
			if why := p.PoolerOn(host).explainLimit(i); why != "" {
				v.Warning(key, "on %s, %s. PgBouncer is not involved on %s", PooledPorts(v, host), why, directPorts(v, host))
				break
			}
		}
	}
}

// hasTwinFor reports whether the rule, or one that differs only in its network, applies to an address.
func (p Policy) hasTwinFor(r Rule, address netip.Addr) bool {
	return slices.ContainsFunc(p.Rules, func(other Rule) bool {
		r.Network = other.Network
		return other.Network.Contains(address) && reflect.DeepEqual(r, other)
	})
}

// explainBalancer returns why a rule's clients fare differently behind HAProxy, or "".
func (p Policy) explainBalancer(r Rule, host runner.Peer) string {
	ports := clientPorts(host, "haproxy")
	if r.Type == local || r.IsDirectOnly || len(ports) == 0 {
		return ""
	}
	canConnect := r.Network.Contains(host.Address) || slices.ContainsFunc(ports[0].Networks, r.Network.Overlaps)
	switch {
	case !canConnect && r.Method != reject:
		return fmt.Sprintf("the balancer accepts no clients from %s. To let them in, set haproxy.client_networks", r.Network)
	case !canConnect, p.hasTwinFor(r, host.Address), r.isPasswordOnly() && p.hasDefaultFor(r, host.Address):
		return ""
	}
	return fmt.Sprintf("behind HAProxy all clients have the balancer's address, which is not in %s. To apply the rule to "+
		"all of them, repeat it with the address %s", r.Network, host.Address)
}

// hasDefaultFor reports whether the clients of a rule could log in with a password from a cluster host's address.
func (p Policy) hasDefaultFor(r Rule, address netip.Addr) bool {
	return !slices.Contains(r.Users, "postgres") && !slices.ContainsFunc(p.Rules, func(other Rule) bool {
		return other.Network.Contains(address) && other.Type != "hostnossl" && !other.isPasswordOnly() && r.overlaps(other)
	})
}

// overlaps reports whether two rules may match the same role and database.
func (r Rule) overlaps(other Rule) bool {
	share := func(a, b []string) bool {
		return slices.Contains(b, all) ||
			slices.ContainsFunc(a, func(name string) bool { return name == all || slices.Contains(b, name) })
	}
	return r.hasPattern() || other.hasPattern() || share(r.Users, other.Users) && share(r.Databases, other.Databases)
}

// explainLimit returns how rule i works differently through the pooler, or "".
func (p Pooler) explainLimit(i int) string {
	r := p.Rules[i]
	privileged := slices.IndexFunc(r.Users, func(name string) bool { return slices.Contains(p.Privileged, name) })
	switch {
	case r.Type == local:
		return p.explainLocal(r)
	case r.Method == reject:
		return ""
	case p.whyRejected(i) != "":
		return "this rule's clients are rejected: " + p.whyRejected(i)
	case privileged >= 0:
		return r.Users[privileged] + " is rejected: PgBouncer admits no superuser, replication role or role of pgrun"
	case slices.Contains(r.Databases, "postgres"):
		return "the database postgres cannot be reached: PgBouncer reserves it for pgrun"
	case r.hasPattern():
		return "this rule is skipped: PgBouncer cannot match a group or a regular expression"
	}
	return p.explainMethod(r)
}

// explainMethod returns the conditions under which a method that the pooler supports works there, or "".
func (p Pooler) explainMethod(r Rule) string {
	switch {
	case (r.Method == ldap || r.Method == cert && p.OnBalancer) && !p.hasTwinFor(r, p.Address):
		return fmt.Sprintf("this rule's clients are rejected: PgBouncer logs in for them from %s, so repeat the rule with "+
			"that address", p.Address)
	case r.Method == ldap:
		return "this rule's clients are rejected unless PgBouncer is 1.25 or later and they append " + LDAPSuffix +
			" to a name in postgres.databases: PgBouncer cannot offer LDAP and passwords under one database name"
	case r.Method == cert && slices.Contains(r.Users, all):
		return "only the roles in postgres.roles can log in under this rule: PgBouncer needs their names"
	}
	return ""
}

// explainLocal returns how a rule of type local gets in the way of a pooler that uses the server's socket, or "".
func (p Pooler) explainLocal(r Rule) string {
	hidesMap := slices.ContainsFunc(p.Rules, func(other Rule) bool { return other.Method == cert && r.overlaps(other) })
	if p.OnBalancer || r.isPasswordOnly() && !hidesMap {
		return ""
	}
	return "this rule can shut its roles out: it also matches PgBouncer's logins over the server's socket"
}

// PooledPorts describes the ports that lead through the pooler of a host.
func PooledPorts(v *runner.View, pooler runner.Peer) string {
	ports := clientPorts(pooler, poolerUser)
	if pooler.In("postgres") {
		for host := range v.Each("balancers") {
			ports = append(ports, clientPorts(host, "haproxy")...)
		}
	}
	return formatPorts(slices.DeleteFunc(ports, isDirectPort))
}

func isDirectPort(p runner.Port) bool { return p.Key == "direct_port" }

// directPorts describes the ports that bypass the pooler of a host.
func directPorts(v *runner.View, pooler runner.Peer) string {
	ports := clientPorts(v.Host, "postgres")
	if !pooler.In("postgres") {
		ports = append(ports, clientPorts(pooler, "haproxy")...)
	}
	for _, p := range v.First("balancers").Ports() {
		if isDirectPort(p) {
			ports = append(ports, p)
		}
	}
	return formatPorts(ports)
}

// clientPorts returns the ports at which a role of a host accepts database clients.
func clientPorts(host runner.Peer, role string) []runner.Port {
	var ports []runner.Port
	for _, c := range host.Claims {
		if c.Role == role {
			ports = append(ports, c.Ports...)
		}
	}
	return slices.DeleteFunc(ports, func(p runner.Port) bool { return p.Key == "statistics_port" })
}

func formatPorts(ports []runner.Port) string {
	numbers := lists.Map(ports, func(p runner.Port) string { return strconv.Itoa(p.Number) })
	slices.Sort(numbers)
	if numbers = slices.Compact(numbers); len(numbers) == 1 {
		return "port " + numbers[0]
	}
	return "ports " + strings.Join(numbers, ", ")
}
