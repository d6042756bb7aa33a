// Package pgbouncer runs PgBouncer on the hosts of the group poolers, so that many clients share few server
// connections. On balancers it runs in front of HAProxy, and its clients wait briefly instead of getting errors when
// pgrun restarts the leader or switches over. They also wait through a failover. On database hosts it runs beside
// PostgreSQL, and balancers route clients to it.
//
// PgBouncer stores no client passwords. Clients log in with their PostgreSQL passwords: a function in the database
// looks up the verifier, and the pooler logs in to the server with the client's SCRAM proof.
package pgbouncer

import (
	"cmp"
	"context"
	"fmt"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/pg/pgoptions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/internal/tools"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Name is the name of the role in the registry, of the system user that PgBouncer runs as, and of the database role
// that looks up passwords.
const Name = "pgbouncer"

const (
	unit = "pgbouncer.service"
	// allUnits matches the units of all processes.
	allUnits = "pgbouncer*"
)

// Role is the section pgbouncer.
type Role struct {
	// The pooler's TCP port on each host. The default is PgBouncer's own.
	Port int `yaml:"port"`
	// How long a client keeps a connection to the server: `session` (until it disconnects) or `transaction` (for one
	// transaction). The default is `session`. Transaction mode lets thousands of clients share a few connections, and
	// holds them through a switchover. But what a client leaves in a session, such as a SET, passes to other clients.
	// See docs/connecting.md#applications.
	PoolMode *string `yaml:"pool_mode"`
	// The databases whose pools have another mode, such as `[{name: shop, pool_mode: transaction}]`.
	Databases *[]Database `yaml:"databases"`
	// The roles whose pools have another mode, in any database, such as `[{name: web, pool_mode: transaction}]`. This
	// needs PgBouncer 1.24.
	Roles *[]User `yaml:"roles"`
	// The maximum number of server connections for each database in postgres.databases. With 0, a pool in session mode is
	// limited only by max_connections, and pgrun computes the size of those in transaction mode. It takes
	// max_connections, subtracts 22 (for Patroni, monitoring and operators) and 8 for each pooler process, and divides the
	// rest among the listed databases and the poolers on balancers. In transaction mode, other databases get 5, unless a
	// listed name contains a character other than ASCII letters, digits, "_", "-" and ".": PgBouncer cannot distinguish
	// that database from unlisted ones, so they all get this size. Only pgrun can use the database postgres.
	PoolSize int `yaml:"pool_size"`
	// The maximum number of connected clients. Each uses about 2 kB of memory.
	MaxClients int `yaml:"max_clients"`
	// How many processes share the port. Each uses one core: when `top` shows PgBouncer near 100 %, use one process for
	// every two cores of a balancer. Changing the number needs a restart. The processes divide pool_size evenly, and each
	// accepts max_clients. The metrics in pgmonitor are those of the first process. `systemctl stop 'pgbouncer*'` stops
	// all of them, and `systemctl start pgbouncer` starts them.
	Processes int `yaml:"processes"`
	// The password with which poolers on balancers log in to the leader to look up clients' password verifiers. Balancers
	// and database hosts need it, so set it for the group all. A pooler on a database host needs none.
	Password config.Secret `yaml:"password"`
	// Whether clients of a pooler on a balancer wait for the new leader in a failover. They wait for the time that
	// patroni.rto promises, but at least 30 s, plus 5 s: 46 s with `norm`. That also limits the wait for a connection of a
	// full pool. With false, clients get errors until there is a leader. Planned work holds them either way.
	WaitForFailover bool `yaml:"wait_for_failover"`
	// Whether PgBouncer adds the client's address to application_name, so that PostgreSQL's log and pg_stat_activity show
	// it. That costs a round trip whenever a server connection passes to another client, or about a fifth of the rate of
	// short queries, so `pgrun init` writes false. With cluster.hardening it is on even then. The setting of the same name
	// in `parameters` overrides both.
	ApplicationNameAddHost bool `yaml:"application_name_add_host"`
	// Further settings for the section `[pgbouncer]` of pgbouncer.ini, such as `{idle_transaction_timeout: 5min}`. They
	// override pgrun's values; ignore_startup_parameters adds to them. Unknown names and invalid values are refused, and
	// so are settings for addresses, files, logins, ciphers and pool sizes. Changing listen_backlog, pkt_buf or
	// track_extra_parameters needs a restart.
	Parameters *Parameters `yaml:"parameters"`

	keepsTransactionMode bool // see Inherit
}

// New returns the role with its default settings.
func New() runner.Role {
	return &Role{Port: 6432, MaxClients: 5000, Processes: 1, WaitForFailover: true,
		ApplicationNameAddHost: true}
}

// Validate reports invalid settings.
func (r *Role) Validate(v *runner.View) {
	validateMode(v, "pool_mode", r.defaultMode())
	if r.MaxClients < 10 || r.MaxClients > 60000 {
		v.Problem("max_clients", "%d is out of range: use a value from 10 to 60000", r.MaxClients)
	}
	if pooling.LogsIn(v) && !r.Password.IsSet() {
		v.Problem("password", "is missing: poolers on balancers log in to the leader with this password. "+
			"Both balancers and database hosts need it, so set it for the group \"all\"")
	}
	if !v.Host.In("poolers") {
		return // Patroni reads the section on every database host
	}
	r.validatePlace(v)
	r.validateSizes(v)
	r.validatePools(v)
	r.validateUsers(v)
	r.validateParameters(v)
	validateNames(v)
	validateRules(v)
}

// validateNames warns of databases that clients cannot reach through the pooler.
func validateNames(v *runner.View) {
	for _, name := range serverLimits(v).Databases {
		if isReservedName(name) {
			v.Warning("", "clients cannot reach the database %s through PgBouncer, which reserves that name for itself: give "+
				"the database another name in postgres.databases", name)
		}
	}
}

// validateSizes reports pools that exceed the server's max_connections.
func (r *Role) validateSizes(v *runner.View) {
	if n := r.Processes; n < 1 || n > int(maxProcesses) {
		v.Problem("processes", "%d is out of range: use a value from 1 to %d", n, maxProcesses)
		return
	}
	if r.PoolSize == 0 && !r.hasTransactionPool() {
		return // the server's own limit applies
	}
	count := databaseCount(v)
	switch limit, n := maxPoolSize(v, r.Processes, count), r.Processes; {
	case n > 1 && min(limit, cmp.Or(r.PoolSize, limit)) < n:
		v.Problem("processes", "%d processes are too many, since every process needs a connection to each of %d "+
			"databases: use fewer processes, or raise pool_size or postgres.parameters.max_connections", n, count)
	case limit < 1:
		v.Problem("pool_size", "postgres.parameters.max_connections is too low to give a connection to each of %d "+
			"databases: raise it to %d or more", count, minConnections(v, count))
	case r.PoolSize < 0 || r.PoolSize > limit:
		v.Problem("pool_size", "%d connections for each of %d databases are more than postgres.parameters.max_connections "+
			"has room for: set pool_size to %d or less, or raise max_connections", r.PoolSize, count, limit)
	}
}

// Claims returns the resources that the pooler uses on its host and in the database.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if pooling.IsOnBalancer(v) {
		return r.claimsInFront(v)
	}
	return runner.Claims{
		Ports: []runner.Port{{
			Number: r.Port, Key: "port", What: "PgBouncer", Unit: unit,
			Groups: []string{"postgres", "balancers"}, Networks: runner.Section[*postgres.Role](v).Sources(runner.Section[*cluster.Role](v).Networks),
		}},
		Units:    unitNames(r.wantedProcesses()),
		Packages: aptPackages(v).Names,
		Roles:    []string{Name},
		Rules:    []string{"local postgres " + Name + " peer", rejectRule},
		Objects:  []runner.Object{loginFunction(), settingsFunction()},
		// The pooler reports to its clients the parameters that it got when it first connected to the server. Without a
		// reconnect, clients that require a writable server (target_session_attrs) would mistake a new leader for a replica.
		RoleChange: []string{r.reconnectCommand()},
		Doors: []runner.Door{{Purpose: runner.DoorServer, Address: v.Host.Address, Port: r.Port, Rank: 1,
			Plain: !usesTLS(v)}},
		Certificates: certificateClaims(v),
	}
}

func usesTLS(v *runner.View) bool { return runner.Section[*pki.Role](v).On() }

// certificateClaims returns the certificate that the pooler presents to its clients.
func certificateClaims(v *runner.View) []runner.Certificate {
	if !usesTLS(v) {
		return nil
	}
	return []runner.Certificate{{Purpose: Name, Owner: Name, Through: runner.DoorWrites}}
}

// Installation returns the step that installs PgBouncer. It fails if the installed or available version is too old.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	return tools.AddNftables(aptPackages(o.View), hasPortToClose(o.View)), r.serviceSpec(o.View).RefuseOld(ctx, o)
}

// aptPackages returns PgBouncer's packages. On a host without PostgreSQL they include psql, which pgrun and operators
// need for the pooler's console.
func aptPackages(v *runner.View) apt.Packages {
	names := []string{"pgbouncer"}
	if pooling.IsOnBalancer(v) {
		names = append(names, fmt.Sprint("postgresql-client-", runner.Section[*cluster.Role](v).PostgresVersion))
	}
	return apt.Packages{Names: names, Hold: true, Services: []string{"pgbouncer"}}
}

// digestBody is the query for a digest of the settings whose changes do not reach a pooler's clients automatically.
// These are the role and database settings, and the server settings that apply only at session start or that PgBouncer
// caches. The digest includes xmin, to detect a setting that was changed by hand and then reverted.
const digestBody = `SELECT pg_catalog.encode(pg_catalog.sha256(pg_catalog.textsend(
    coalesce(pg_catalog.string_agg(line, ' ' ORDER BY line), ''))), 'hex') FROM (
  SELECT pg_catalog.concat_ws(' ', setdatabase, setrole, xmin, setconfig) AS line FROM pg_catalog.pg_db_role_setting
  UNION ALL
  SELECT pg_catalog.concat_ws(' ', s.name, (pg_catalog.array_agg(f.setting ORDER BY f.seqno DESC))[1])
  FROM pg_catalog.pg_file_settings f
  JOIN pg_catalog.pg_settings s ON pg_catalog.lower(s.name) OPERATOR(pg_catalog.=) pg_catalog.lower(f.name)
  WHERE s.context OPERATOR(pg_catalog.=) ANY ('{backend,superuser-backend}'::pg_catalog.text[])
    OR s.name OPERATOR(pg_catalog.=) ANY ('{application_name, client_encoding, DateStyle,
      default_transaction_read_only, IntervalStyle, local_preload_libraries, scram_iterations, search_path,
      session_preload_libraries, standard_conforming_strings, TimeZone}'::pg_catalog.text[])
  GROUP BY s.name) lines`

// settingsFunction is the SQL function that pgrun calls from a pooler's host to detect that the pooler must reconnect.
// A function is needed because only a superuser can read the server's configuration files.
func settingsFunction() runner.Object {
	return runner.Object{
		Name: "function " + Name + ".settings",
		Is: `SELECT pg_catalog.to_json(EXISTS (SELECT FROM pg_catalog.pg_proc p
  WHERE p.oid OPERATOR(pg_catalog.=) pg_catalog.to_regprocedure('pgbouncer.settings()')::pg_catalog.oid AND p.prosecdef
    AND pg_catalog.pg_get_userbyid(p.proowner) OPERATOR(pg_catalog.=) 'postgres'
    AND pg_catalog.array_to_string(p.proconfig, ',') OPERATOR(pg_catalog.=) '` + pgoptions.SafeSearchPath + `'
    AND pg_catalog.array_to_string(p.proacl, ',') OPERATOR(pg_catalog.=) 'postgres=X/postgres,pgbouncer=X/postgres'
    AND p.prosrc OPERATOR(pg_catalog.=) $body$` + digestBody + `$body$));
`,
		// loginFunction has already created the schema.
		Make: `BEGIN;
DROP FUNCTION IF EXISTS pgbouncer.settings();
CREATE FUNCTION pgbouncer.settings() RETURNS pg_catalog.text LANGUAGE sql SECURITY DEFINER
  SET search_path = pg_catalog AS $body$` + digestBody + `$body$;
REVOKE ALL ON FUNCTION pgbouncer.settings() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgbouncer.settings() TO pgbouncer;
COMMIT;
`,
	}
}

// rejectRule follows the pg_hba.conf rules that admit the pooler's role.
const rejectRule = "host all " + Name + " all reject"

// Replicated returns the configuration key of the poolers' database password. Replication copies that password to a
// standby cluster.
func (*Role) Replicated() []string { return []string{"password"} }

func (r *Role) validatePlace(v *runner.View) {
	switch {
	case !pooling.IsOnBalancer(v):
	case !v.Host.In("balancers"):
		v.Problem("", "%s is in the group poolers, but neither in balancers nor in postgres: "+
			"PgBouncer must run on a balancer or on a database host", v.Host.Name)
	case pooling.HasPooler(v, true):
		v.Problem("", "the group poolers has both balancer %s and database hosts: clients would go through two poolers, "+
			"so take either the balancers or the database hosts out of that group", v.Host.Name)
	case !usesTLS(v):
		v.Problem("", "%s is a pooler in front of HAProxy, and fetches password verifiers from the leader: that needs TLS, "+
			"so add a pki section to the inventory (`pgrun init --ca` creates a CA)", v.Host.Name)
	}
}

// ValidateSecrets reports a password that could be guessed, or that PostgreSQL cannot accept. Anyone on the network who
// knows this password can read all password verifiers.
func (r *Role) ValidateSecrets(v *runner.View) {
	switch n := len(r.Password.Reveal()); {
	case n == 0:
	case n < 16:
		v.Problem("password", "has %d bytes: use 16 or more, for example from `openssl rand -hex 24`", n)
	case !objects.Encodable(r.Password.Reveal()):
		v.Problem("password",
			"has a character that is not printable ASCII: use a different password, for example from `openssl rand -hex 24`")
	}
}

// claimsInFront is [Role.Claims] for a pooler that runs on a balancer, in front of HAProxy.
func (r *Role) claimsInFront(v *runner.View) runner.Claims {
	return runner.Claims{
		Ports: []runner.Port{{
			Number: r.Port, Key: "port", What: "PgBouncer", Unit: unit, Groups: []string{"all"},
			Networks: runner.Section[*haproxy.Role](v).Networks(v),
		}},
		Units:    unitNames(r.wantedProcesses()),
		Packages: aptPackages(v).Names,
		Roles:    []string{Name},
		Rules:    []string{fmt.Sprintf("host postgres %s %s scram-sha-256", Name, logins.HostPrefix(v.Host)), rejectRule},
		Objects:  []runner.Object{loginFunction(), settingsFunction()},
		Doors: []runner.Door{{Purpose: runner.DoorWrites, Address: v.Host.Address, Port: r.Port, Rank: 1,
			Plain: !usesTLS(v)}},
		Certificates: certificateClaims(v),
		Holds:        true,
	}
}

// serverConninfo returns the host and port that PgBouncer connects to: the local HAProxy on a balancer, and
// PostgreSQL's Unix socket elsewhere.
func serverConninfo(v *runner.View) string {
	for _, endpoint := range v.Host.Doors(runner.DoorWrites) {
		// Pick the HAProxy address that the servers' certificates contain.
		if pooling.IsOnBalancer(v) && endpoint.Rank == 0 && !endpoint.Shared {
			return fmt.Sprintf("host=%s port=%d", endpoint.Address, endpoint.Port)
		}
	}
	return fmt.Sprintf("host=/var/run/postgresql port=%d", runner.Section[*postgres.Role](v).Port)
}
