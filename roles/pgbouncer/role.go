// Package pgbouncer runs PgBouncer on the hosts of the group poolers: many clients share few
// connections to the server. On the balancers it is in front of HAProxy, and its clients wait
// for a moment instead of getting errors when pgrun restarts the leader or hands over. On the
// database hosts it is beside PostgreSQL, and balancers send clients to it.
//
// It keeps no passwords. Clients log in with those of PostgreSQL, which a function
// in the database looks up for it, and the pooler logs in to the server with the
// proof that the client gave (SCRAM).
package pgbouncer

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Name of the role in the registry, of the system user that it runs as, and of the
// database role by which it looks up passwords.
const Name = "pgbouncer"

const unit = "pgbouncer.service"

// Role is the section pgbouncer.
type Role struct {
	// The pooler's TCP port on each host. The default is PgBouncer's own.
	Port int `yaml:"port"`
	// How long a client keeps a connection to the server: transaction (for one
	// transaction, the default) or session (until it disconnects). With
	// transaction, SET, LISTEN, WITH HOLD cursors and advisory locks of a session
	// do not work: write session for applications that need them.
	PoolMode string `yaml:"pool_mode"`
	// The most connections to the server for each database of postgres.databases;
	// other databases get 5, and only pgrun can use the database postgres. 0 divides
	// among these databases, and among the poolers on balancers, what max_connections leaves
	// after 22 for Patroni, monitoring and people and 8 for each process of a pooler.
	// If a name in postgres.databases has a character other than ASCII letters, digits, _, -
	// and ., other databases get this size too: PgBouncer cannot tell them from that one.
	PoolSize int `yaml:"pool_size"`
	// The most clients that may be connected at once. Each costs about 2 kB of
	// memory.
	MaxClients int `yaml:"max_clients"`
	// How many processes share the port. Each uses one core: when `top` shows PgBouncer near
	// 100 %, write one for each two cores of a balancer. Another number needs a restart. They
	// divide the connections of pool_size evenly, and each takes max_clients. The metrics of
	// pgmonitor are those of the first process. `systemctl stop 'pgbouncer*'` stops all of
	// them, and `systemctl start pgbouncer` starts them.
	Processes int `yaml:"processes"`
	// The password with which poolers on balancers log in to the leader, to look up the
	// verifiers of clients' passwords. Balancers and database hosts need it, so write it
	// below all. A pooler beside its server needs none.
	Password config.Secret `yaml:"password"`
}

// New returns the section with its defaults.
func New() runner.Role {
	return &Role{Port: 6432, PoolMode: "transaction", MaxClients: 5000, Processes: 1}
}

// Validate reports what is wrong with the section.
func (r *Role) Validate(v *runner.View) {
	if !slices.Contains([]string{"transaction", "session"}, r.PoolMode) {
		v.Problem("pool_mode", "%q is not a mode; write transaction or session", r.PoolMode)
	}
	if r.MaxClients < 10 || r.MaxClients > 60000 {
		v.Problem("max_clients", "%d is out of range; write 10 to 60000", r.MaxClients)
	}
	if LogsIn(v) && !r.Password.IsSet() {
		v.Problem("password", "is missing: poolers on balancers log in to the leader with it, so balancers and database hosts need it; write it below all")
	}
	if !v.Host.In("poolers") {
		return // Patroni reads the section on every database host
	}
	r.validatePlace(v)
	r.validateSizes(v)
	validateNames(v)
	for i, rule := range runner.Section[*postgres.Role](v).HBA {
		// One that lets clients in is left out, which only refuses more.
		if counts(rule) && unknown(rule) && pooled(rule).Method == "reject" {
			v.Problem("", "postgres.hba[%d] refuses a group or a regular expression, which PgBouncer does not know: name the roles and databases, or take %s out of the group poolers", i, v.Host.Name)
		}
	}
}

// validateNames warns of databases that clients cannot reach through the pooler.
func validateNames(v *runner.View) {
	for _, name := range limits(v).Databases {
		if taken(name) {
			v.Warning("", "clients cannot reach the database %s through PgBouncer, which has one of that name itself: "+
				"give it another name in postgres.databases", name)
		}
	}
}

// validateSizes reports pools that the server has no room for. Sizes that fit the databases with
// plain names were valid, and stay so.
func (r *Role) validateSizes(v *runner.View) {
	if n := r.Processes; n < 1 || n > int(mostProcesses) {
		v.Problem("processes", "%d is out of range; write 1 to %d", n, mostProcesses)
		return
	}
	key, why, refused := r.misfit(v, databases(v))
	if _, _, formerly := r.misfit(v, formerDatabases(v)); refused && formerly {
		v.Problem(key, "%s", why)
	} else if why != "" {
		v.Warning(key, "%s", why)
	}
}

// misfit says what is wrong with the pools of count databases, and at which key; "" is nothing.
func (r *Role) misfit(v *runner.View, count int) (key, why string, refused bool) {
	most := mostConnections(v, r.Processes, count)
	switch n := r.Processes; {
	case n > 1 && min(most, cmp.Or(r.PoolSize, most)) < n:
		return "processes", fmt.Sprintf("%d processes leave some without a connection to each of %d databases: "+
			"write fewer, or raise pool_size or postgres.parameters.max_connections", n, count), true
	case most < 1:
		return "pool_size", fmt.Sprintf("postgres.parameters.max_connections leaves no connection for each of "+
			"%d databases: write %d or more", count, leastConnections(v, count)), true
	case r.PoolSize > most && r.PoolSize <= formerMost(v, count):
		why = "leave too few for people when all are in use"
	case r.PoolSize < 0 || r.PoolSize > most:
		why, refused = "are more than postgres.parameters.max_connections has room for", true
	default:
		return "", "", false
	}
	return "pool_size", fmt.Sprintf("%d connections for each of %d databases %s: "+
		"write %d or less, or raise max_connections", r.PoolSize, count, why, most), refused
}

// Claims are what the pooler has on its host, and what it needs in the database.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if front(v) {
		return r.claimsInFront(v)
	}
	return runner.Claims{
		Ports: []runner.Port{{
			Number: r.Port, Key: "port", What: "PgBouncer", Unit: unit,
			Groups: []string{"postgres", "balancers"}, Networks: runner.Section[*postgres.Role](v).Sources(runner.Section[*cluster.Role](v).Networks),
		}},
		Units:    units(r.processes()),
		Packages: packages(v).Names,
		Roles:    []string{Name},
		Rules:    []string{"local postgres " + Name + " peer", refuse},
		Objects:  []runner.Object{lookup(), settings()},
		// The pooler tells every client what the server said of itself when the pooler first
		// connected. Without this, clients that ask for a server that takes writes
		// (target_session_attrs) would take a new leader for a replica.
		RoleChange:   []string{r.reconnect()},
		Doors:        []runner.Door{{Purpose: runner.DoorServer, Address: v.Host.Address, Port: r.Port, Rank: 1, Plain: !encrypts(v)}},
		Certificates: certificates(v),
	}
}

func encrypts(v *runner.View) bool { return runner.Section[*pki.Role](v).On() }

// certificates are those that clients see who come through the pooler.
func certificates(v *runner.View) []runner.Certificate {
	if !encrypts(v) {
		return nil
	}
	return []runner.Certificate{{Purpose: Name, Owner: Name, Through: runner.DoorWrites}}
}

// Installation returns PgBouncer's package, unless its version is too old.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	return packages(o.View), r.service(o.View).RefuseOld(ctx, o)
}

// packages are PgBouncer's. On a host without a server they include psql, with which pgrun
// and people use the pooler's console.
func packages(v *runner.View) apt.Packages {
	names := []string{"pgbouncer"}
	if front(v) {
		names = append(names, fmt.Sprint("postgresql-client-", runner.Section[*cluster.Role](v).PostgresVersion))
	}
	return apt.Packages{Names: names, Hold: true, Services: []string{"pgbouncer"}}
}

// digestBody returns a digest of the settings that do not reach a pooler's clients by themselves:
// those of roles and databases, and those of the server that count only when a session begins or
// that PgBouncer remembers. xmin shows a setting that was changed by hand and then put back.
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

// settings is the function by which pgrun finds out, on a pooler's host, that the pooler has to
// reconnect. Only a superuser can read the server's files.
func settings() runner.Object {
	return runner.Object{
		Name: "function " + Name + ".settings",
		Is: `SELECT pg_catalog.to_json(EXISTS (SELECT FROM pg_catalog.pg_proc p
  WHERE p.oid OPERATOR(pg_catalog.=) pg_catalog.to_regprocedure('pgbouncer.settings()')::pg_catalog.oid AND p.prosecdef
    AND pg_catalog.pg_get_userbyid(p.proowner) OPERATOR(pg_catalog.=) 'postgres'
    AND pg_catalog.array_to_string(p.proconfig, ',') OPERATOR(pg_catalog.=) '` + modules.SafeSearchPath + `'
    AND pg_catalog.array_to_string(p.proacl, ',') OPERATOR(pg_catalog.=) 'postgres=X/postgres,pgbouncer=X/postgres'
    AND p.prosrc OPERATOR(pg_catalog.=) $body$` + digestBody + `$body$));
`,
		// The schema comes with the function login.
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

// refuse is the rule of pg_hba.conf after those that let the pooler's role in.
const refuse = "host all " + Name + " all reject"

// front reports whether the pooler is on a balancer, in front of HAProxy.
func front(v *runner.View) bool { return !v.Host.In("postgres") }

// InFront reports whether poolers of the cluster log in to the leader over the network,
// and so need a password.
func InFront(v *runner.View) bool {
	return hasPooler(v, false)
}

// LogsIn reports whether this host needs the password, for poolers on the balancers of either side.
func LogsIn(v *runner.View) bool {
	return InFront(v) || v.Host.In("postgres") &&
		slices.ContainsFunc(v.Partner().Group("poolers"), func(p runner.Peer) bool { return !p.In("postgres") })
}

// Replicated names the password of the poolers' database role.
func (*Role) Replicated() []string { return []string{"password"} }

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
		v.Problem("", "%s is in the group poolers, and neither in balancers nor in postgres: "+
			"a pooler runs in front of HAProxy, or beside the server", v.Host.Name)
	case hasPooler(v, true):
		v.Problem("", "%s and database hosts are both in the group poolers: clients would go through two poolers, "+
			"so take either the balancers or the database hosts out", v.Host.Name)
	case !encrypts(v):
		v.Problem("", "%s is a pooler in front of HAProxy, and gets from the leader what PostgreSQL keeps of passwords: "+
			"that needs TLS, so write the section pki (`pgrun init` makes an authority)", v.Host.Name)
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
		v.Problem("password",
			"has a character that is not printable ASCII; write another, for example of `openssl rand -hex 24`")
	}
}

// claimsInFront are those of a pooler on a balancer.
func (r *Role) claimsInFront(v *runner.View) runner.Claims {
	return runner.Claims{
		Ports: []runner.Port{{
			Number: r.Port, Key: "port", What: "PgBouncer", Unit: unit, Groups: []string{"all"},
			Networks: runner.Section[*haproxy.Role](v).Networks(v),
		}},
		Units:    units(r.processes()),
		Packages: packages(v).Names,
		Roles:    []string{Name},
		Rules:    []string{fmt.Sprintf("host postgres %s %s scram-sha-256", Name, postgres.Single(v.Host)), refuse},
		Objects:  []runner.Object{lookup(), settings()},
		Doors: []runner.Door{{Purpose: runner.DoorWrites, Address: v.Host.Address, Port: r.Port, Rank: 1,
			Plain: !encrypts(v)}},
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
