package pgbouncer

import (
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// refuse is the rule of pg_hba.conf after those that let the pooler's role in.
const refuse = "host all " + Name + " all reject"

// front reports whether the pooler is on a balancer, in front of HAProxy.
func front(v *runner.View) bool { return !v.Host.In("postgres") }

// InFront reports whether poolers of the cluster log in to the leader over the network,
// and so need a password.
func InFront(v *runner.View) bool {
	return hasPooler(v, false)
}

// hasPooler reports whether the cluster has a pooler beside a server, or else one that is not.
func hasPooler(v *runner.View, beside bool) bool {
	type place bool
	return runner.PerCluster(v, place(beside), func() bool {
		return slices.ContainsFunc(v.Group("poolers"), func(p runner.Peer) bool { return p.In("postgres") == beside })
	})
}

func (r *Role) validatePlace(v *runner.View) {
	switch {
	case !front(v):
	case !v.Host.In("balancers"):
		v.Problem("", "%s is in the group poolers, and neither in balancers nor in postgres: a pooler runs in front of HAProxy, or beside the server", v.Host.Name)
	case hasPooler(v, true):
		v.Problem("", "%s and database hosts are both in the group poolers: clients would go through two poolers, so take either the balancers or the database hosts out", v.Host.Name)
	case !encrypts(v):
		v.Problem("", "%s is a pooler in front of HAProxy, and gets from the leader what PostgreSQL keeps of passwords: that needs TLS, so write the section pki (`pgrun init` makes an authority)", v.Host.Name)
	}
}

// ValidateSecrets reports a password that could be guessed, or that PostgreSQL cannot take.
// With it, somebody in the network gets what PostgreSQL keeps of every password.
func (r *Role) ValidateSecrets(v *runner.View) {
	switch n := len(r.Password.Reveal()); {
	case n == 0:
	case n < 16:
		v.Problem("password", "has %d bytes; write 16 or more, for example of `openssl rand -hex 24`", n)
	case !postgres.Encodable(r.Password.Reveal()):
		v.Problem("password", "has a character that is not printable ASCII; write another, for example of `openssl rand -hex 24`")
	}
}

// claimsInFront are those of a pooler on a balancer.
func (r *Role) claimsInFront(v *runner.View) runner.Claims {
	return runner.Claims{
		Ports: []runner.Port{{
			Number: r.Port, Key: "port", What: "PgBouncer", Unit: unit, Groups: []string{"all"}, Networks: runner.Section[*haproxy.Role](v).Networks(v),
		}},
		Units:        units(r.processes()),
		Packages:     packages(v).Names,
		Roles:        []string{Name},
		Rules:        []string{fmt.Sprintf("host postgres %s %s scram-sha-256", Name, postgres.Single(v.Host)), refuse},
		Objects:      []runner.Object{lookup(), settings()},
		Doors:        []runner.Door{{Purpose: runner.DoorWrites, Address: v.Host.Address, Port: r.Port, Rank: 1, Plain: !encrypts(v)}},
		Certificates: certificates(v),
		Holds:        true,
	}
}

// server is how the pooler connects: to HAProxy on the same host, by the address that is in
// the servers' certificates, or to the server's socket.
func server(v *runner.View) string {
	for _, door := range v.Host.Doors(runner.DoorWrites) {
		if front(v) && door.Rank == 0 && !door.Shared {
			return fmt.Sprintf("host=%s port=%d", door.Address, door.Port)
		}
	}
	return fmt.Sprintf("host=/var/run/postgresql port=%d", runner.Section[*postgres.Role](v).Port)
}
