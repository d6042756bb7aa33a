// Package roles is the registry of pgrun's roles.
package roles

import (
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd"
	"github.com/pgrun/pgrun/roles/firewall"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/imds"
	"github.com/pgrun/pgrun/roles/internal/procedure/attach"
	"github.com/pgrun/pgrun/roles/keepalived"
	"github.com/pgrun/pgrun/roles/logging"
	"github.com/pgrun/pgrun/roles/os"
	"github.com/pgrun/pgrun/roles/pacemaker"
	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/roles/pgbackrest"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/roles/preflight"
	"github.com/pgrun/pgrun/runner"
)

// Registry returns the table of roles, in the order in which they are applied to a host. Group limits a role to the
// hosts of a group. Reads lists the other roles whose sections, on the same host, the role may read. Extend
// attaches the procedures, which stand above the roles, and what only the engine needs to know.
func Registry() runner.Registry {
	return runner.Registry{
		{Name: preflight.Name, New: preflight.New},
		{Name: cluster.Name, New: cluster.New, Extend: attach.Cluster, Guests: true},
		{Name: pki.Name, New: pki.New, Extend: attach.PKI, Guests: true},
		{Name: os.Name, New: os.New, Extend: attach.OS},
		{Name: aptrepo.Name, New: aptrepo.New},
		{Name: firewall.Name, New: firewall.New}, // before any service needs to reach a new host
		// Runs before anyone can run a program as the user postgres.
		{Name: imds.Name, New: imds.New},
		// Runs before PostgreSQL archives its first WAL segment.
		{Name: pgbackrest.Name, New: pgbackrest.New, Extend: attach.PgBackRest, Guests: true,
			Reads: []string{cluster.Name, pki.Name, postgres.Name}},
		{Name: etcd.Name, Group: "etcd", Called: []string{"etcd_cluster"}, New: etcd.New, Extend: attach.Etcd,
			Reads: []string{cluster.Name, pki.Name}},
		{Name: postgres.Name, Group: "postgres", Called: []string{"databases", "postgres_cluster", "pg_cluster"},
			New: postgres.New, Extend: attach.Postgres, Reads: []string{cluster.Name, pki.Name}},
		{Name: patroni.Name, Group: "postgres", New: patroni.New, Extend: attach.Patroni,
			Reads: []string{cluster.Name, pgbouncer.Name, pki.Name, postgres.Name}},
		{Name: pgbouncer.Name, Group: "poolers", New: pgbouncer.New, Extend: attach.PgBouncer, Reads: []string{cluster.Name,
			haproxy.Name, pki.Name, postgres.Name}},
		{Name: keepalived.Name, Group: "balancers", New: keepalived.New, Reads: []string{haproxy.Name}},
		{Name: pacemaker.Name, Group: "balancers", New: pacemaker.New, Reads: []string{haproxy.Name}},
		{Name: haproxy.Name, Group: "balancers", Called: []string{"load_balancers"}, New: haproxy.New, Extend: attach.HAProxy,
			Reads: []string{cluster.Name, pki.Name}},
		// monitors all services above
		{Name: pgmonitor.Name, New: pgmonitor.New, Extend: attach.Monitor, Guests: true, Reads: []string{cluster.Name,
			pgbouncer.Name, pki.Name,
			postgres.Name}},
		// after the services have created their logs
		{Name: logging.Name, New: logging.New, Reads: []string{aptrepo.Name, pki.Name}},
	}
}
