package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
)

// access is who may connect to a database, and its defaults.
type access struct {
	Database string // quoted
	Grants   []connectGrant
	// Exempt are the session's own role, and those of pgrun's services.
	Exempt   []string
	Settings []string
	// NeedsWrites is set in a pgrun cluster for the databases of its test writes and of pg_cron, whose launcher would
	// keep failing.
	NeedsWrites bool
	// HasTransactionTimeout is set from PostgreSQL 17 on.
	HasTransactionTimeout bool
}

type connectGrant struct {
	Role        string // quoted, or PUBLIC
	IsGrantable bool
}

// isServiceRole is a condition on pg_roles. Only in a pgrun cluster do these names say that a role writes no table.
const isServiceRole = `(pg_catalog.to_regrole('pgrun_probe') IS NOT NULL
    AND rolname OPERATOR(pg_catalog.=) ANY ('{pgrun_import,pgrun_probe,pgrun_monitor,pgbouncer,rewind_user}'))`

const selectCanSuspendJobs = selectHasCron + " AND pg_catalog.current_setting('is_superuser')::pg_catalog.bool"

// selectIsCronDatabase does not look for the extension, since a copy is blocked before its schema is restored.
const selectIsCronDatabase = `SELECT true FROM pg_catalog.pg_settings
WHERE name OPERATOR(pg_catalog.=) 'cron.database_name'
  AND setting OPERATOR(pg_catalog.=) pg_catalog.current_database()
  AND pg_catalog.current_setting('is_superuser')::pg_catalog.bool`

func (s *session) readAccess(ctx context.Context) (access, error) {
	return queryRow[access](ctx, s, `SELECT pg_catalog.quote_ident(datname) AS database,
  ARRAY(SELECT pg_catalog.json_build_object('isGrantable', pg_catalog.bool_or(is_grantable), 'role',
      CASE WHEN grantee OPERATOR(pg_catalog.=) 0 THEN 'PUBLIC' ELSE grantee::pg_catalog.regrole::pg_catalog.text END)
    FROM pg_catalog.aclexplode(coalesce(datacl, pg_catalog.acldefault('d', datdba)))
    WHERE privilege_type OPERATOR(pg_catalog.=) 'CONNECT' GROUP BY grantee) AS grants,
  ARRAY(SELECT r.oid::pg_catalog.regrole FROM pg_catalog.pg_roles r
    WHERE rolname OPERATOR(pg_catalog.=) session_user OR `+isServiceRole+`) AS exempt,
  (SELECT setconfig FROM pg_catalog.pg_db_role_setting WHERE setdatabase OPERATOR(pg_catalog.=) d.oid
    AND setrole OPERATOR(pg_catalog.=) 0) AS settings,
  pg_catalog.current_setting('transaction_timeout', true) IS NOT NULL AS hasTransactionTimeout,
  (datname OPERATOR(pg_catalog.=) 'postgres' OR (`+selectIsCronDatabase+`))
    AND pg_catalog.to_regrole('pgrun_probe') IS NOT NULL AS needsWrites
FROM pg_catalog.pg_database d WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()`)
}

func (a access) isBlocked() bool { return slices.Contains(a.Settings, "application_name="+BlockMark) }

// The names of the facts that unblock a database begin with these.
const (
	grantFact   = "grant "   // lets a role connect again
	exemptFact  = "exempt "  // revokes what the block has granted
	settingFact = "setting " // restores a default of the database
)

// planBlock returns the statements that block connections, and those that undo exactly that. Any session can override a
// read-only default, so that only covers the roles that need no privilege to connect.
func (a access) planBlock() (statements []string, unblock facts) {
	unblock = facts{}
	connect := " CONNECT ON DATABASE " + a.Database
	missing := a.Exempt
	for _, g := range a.Grants {
		if missing = subtract(missing, []string{g.Role}); slices.Contains(a.Exempt, g.Role) {
			continue
		}
		statements = append(statements, "REVOKE"+connect+" FROM "+g.Role+" CASCADE")
		if unblock[grantFact+g.Role] = "GRANT" + connect + " TO " + g.Role; g.IsGrantable {
			unblock[grantFact+g.Role] += " WITH GRANT OPTION"
		}
	}
	for _, name := range a.Exempt { // all of them, since CASCADE may have hit one
		statements = append(statements, "GRANT"+connect+" TO "+name)
	}
	for _, name := range subtract(missing, []string{Forward}) { // the source logs in until the import ends
		unblock[exemptFact+name] = "REVOKE" + connect + " FROM " + name
	}
	if a.isBlocked() {
		return statements, unblock
	}
	// A subscription's workers get the database's settings. These would end them, or have them read values otherwise.
	settings := facts{"application_name": BlockMark, "lock_timeout": "0", "xmloption": "content", "array_nulls": "on"}
	if a.HasTransactionTimeout {
		settings["transaction_timeout"] = "0"
	}
	if !a.NeedsWrites {
		settings["default_transaction_read_only"] = "on"
	}
	alter := "ALTER DATABASE " + a.Database
	for name, value := range settings {
		statements = append(statements, alter+" SET "+name+" TO "+quote.StandardLiteral(value))
		unblock[settingFact+name] = alter + " RESET " + name
	}
	for _, setting := range a.Settings {
		if name, value, _ := strings.Cut(setting, "="); settings[name] != "" {
			unblock[settingFact+name] = alter + " SET " + name + " TO " + quote.StandardLiteral(value)
		}
	}
	return statements, unblock
}

func (s *session) isBlocked(ctx context.Context) (bool, error) {
	now, err := s.readAccess(ctx)
	return now.isBlocked(), err
}

// requireBlocked guards each step that overwrites rows.
func (s *session) requireBlocked(ctx context.Context) error {
	is, err := s.isBlocked(ctx)
	if err != nil {
		return err
	}
	if !is {
		return errors.New("somebody has opened it to clients on " + s.name + ", so pgrun does not overwrite its rows")
	}
	return nil
}

// blockConnections keeps new sessions out. Jobs that it cannot suspend fail as any other client does.
func (s *session) blockConnections(ctx context.Context) error {
	before, err := s.readAccess(ctx)
	if err != nil {
		return err
	}
	statements, unblock := before.planBlock()
	canSuspend, err := s.queryBool(ctx, selectCanSuspendJobs)
	if err != nil {
		return err
	}
	if canSuspend {
		statements = append(statements, suspendJobs)
	}
	if err := s.exec(ctx, append(statements, factUnblock.formatStore(unblock))...); err != nil {
		return err
	}
	after, err := s.readAccess(ctx)
	if err != nil {
		return err
	}
	for _, g := range after.Grants {
		if !slices.Contains(after.Exempt, g.Role) { // REVOKE only warns
			return fmt.Errorf("cannot revoke CONNECT from %s on %s: let the database's owner grant it", g.Role, s.name)
		}
	}
	return nil
}

func (s *session) listUnblockStatements(ctx context.Context) ([]string, error) {
	unblock, err := s.readFacts(ctx, factUnblock)
	if err != nil {
		return nil, err
	}
	jobs, err := s.readFacts(ctx, factJobs)
	return append(unblock.listValues(), jobs.listValues()...), err
}

// unblockConnections undoes blockConnections in one transaction.
func (s *session) unblockConnections(ctx context.Context) error {
	statements, err := s.listUnblockStatements(ctx)
	if err != nil {
		return err
	}
	if len(statements) == 0 {
		return nil
	}
	for i := range statements {
		statements[i] = unlessGone(statements[i])
	}
	return s.exec(ctx, append(statements, factUnblock.formatDelete(), factJobs.formatDelete(),
		factFence.formatDelete())...)
}

// client is a session that could write.
type client struct {
	PID        string
	Role       string
	CanBeEnded bool
	// IsPrivileged is set if the block does not keep its role out.
	IsPrivileged bool
	// IsPassing is set for a background worker, and for a short session of a pgrun cluster's own checks.
	IsPassing bool
}

// listClients returns the sessions that can write, and the background workers that are writing. A WAL sender runs no
// statement while it streams. A vendor's superuser that nobody can end or keep out is left to proveFence.
func (s *session) listClients(ctx context.Context) ([]client, error) {
	all, err := queryRows[client](ctx, s, `SELECT pid::pg_catalog.text, rolname AS role,
  NOT rolsuper OR pg_catalog.current_setting('is_superuser')::pg_catalog.bool AS canBeEnded,
  is_session AND pg_catalog.pg_has_role(r.oid, session_user, 'USAGE') AS isPrivileged,
  NOT is_session OR is_admin
    AND pg_catalog.now() OPERATOR(pg_catalog.-) backend_start OPERATOR(pg_catalog.<) '10 s' AS isPassing
FROM pg_catalog.pg_stat_activity JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) usesysid,
LATERAL (SELECT pg_catalog.to_regrole('pgrun_probe') IS NOT NULL AND rolsuper AND client_addr IS NULL AS is_admin,
  coalesce(backend_type, 'pg_cron') OPERATOR(pg_catalog.=) ANY ('{client backend,pg_cron,walsender}') AS is_session) a
WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()
  AND (is_session OR backend_xid IS NOT NULL
    AND backend_type OPERATOR(pg_catalog.!~) '^(logical replication|pg_cron launcher)')
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_replication_slots WHERE active_pid OPERATOR(pg_catalog.=) pid)
  AND NOT (rolname OPERATOR(pg_catalog.=) session_user AND (application_name OPERATOR(pg_catalog.=) 'pgrun_import'
    OR backend_type OPERATOR(pg_catalog.=) 'walsender'))
  AND NOT (datname OPERATOR(pg_catalog.=) 'postgres' AND (is_admin OR rolsuper
    AND pg_catalog.starts_with(application_name, 'Patroni')))
  AND NOT `+isServiceRole)
	return filter(all, func(c client) bool { return c.CanBeEnded || !IsVendorRole(c.Role) }), err
}

func listClientRoles(clients []client) []string {
	return lists.Map(clients, func(c client) string { return c.Role })
}

// selectLogins finds the sessions that may have passed the check of CONNECT, and are not in pg_stat_activity yet.
const selectLogins = `SELECT pid FROM pg_catalog.pg_locks
    WHERE classid OPERATOR(pg_catalog.=) 'pg_database'::pg_catalog.regclass
  AND objid OPERATOR(pg_catalog.=) ` + thisDatabase

// endSessions returns once a blocked database has no client left.
//
// Bounded: a backend exits at its next check for interrupts.
func (s *session) endSessions(ctx context.Context) error {
	logins, err := s.queryList(ctx, selectLogins)
	if err != nil {
		return err
	}
	for end := time.Now().Add(15 * time.Second); ; {
		clients, err := s.listClients(ctx)
		if err != nil {
			return err
		}
		if len(clients)+len(logins) == 0 {
			return nil
		}
		if time.Now().After(end) {
			return errors.New("sessions on " + s.name + " do not end: " + joinNames(listClientRoles(clients)))
		}
		var statements []string
		for _, c := range filter(clients, func(c client) bool { return c.CanBeEnded }) {
			statements = append(statements, "SELECT pg_catalog.pg_terminate_backend("+quote.Literal(c.PID)+")")
		}
		if err := s.exec(ctx, statements...); err != nil {
			return err
		}
		if err := modules.Pause(ctx, 20*time.Millisecond); err != nil {
			return err
		}
		still, err := s.queryList(ctx, selectLogins)
		if err != nil {
			return err
		}
		logins = intersect(logins, still)
	}
}
