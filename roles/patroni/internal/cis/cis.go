// Package cis makes the checks of `pgrun audit` on a database host and its running server. It only reads.
package cis

import (
	"context"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/publicschema"
	"github.com/pgrun/pgrun/runner"
)

// server is what PostgreSQL reports about itself.
type server struct {
	Settings                            map[string]string // some are secret
	Overrides                           []override
	Rules                               []rule
	Superusers, Unlimited, MD5, Senders []string // names of roles; Senders are superusers that replicate
	IsReplica, IsArchiverFailing        bool
}

// override is a setting of ALTER ROLE or ALTER DATABASE.
type override struct{ Scope, Setting string }

// rule is a line of pg_hba.conf, without its options.
type rule struct {
	Line                           int
	Type, Address, Netmask, Method string
	Users                          []string
}

const readServer = `WITH role AS (SELECT oid, rolname, rolsuper, rolconnlimit, rolpassword FROM pg_catalog.pg_authid
  WHERE rolname OPERATOR(pg_catalog.!~) '^pg_' ORDER BY rolname)
SELECT pg_catalog.json_build_object(
'settings', (SELECT pg_catalog.json_object_agg(name, setting) FROM pg_catalog.pg_settings),
'overrides', (SELECT pg_catalog.json_agg(o) FROM (SELECT pg_catalog.concat_ws(' in ', rolname, datname) AS scope,
    setting FROM pg_catalog.pg_db_role_setting LEFT JOIN role ON role.oid OPERATOR(pg_catalog.=) setrole
  LEFT JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) setdatabase, pg_catalog.unnest(setconfig) setting
  WHERE setting OPERATOR(pg_catalog.~) '^(log_|debug_|pgaudit)' ORDER BY 1, 2) o),
'rules', (SELECT pg_catalog.json_agg(r) FROM (SELECT line_number AS line, type, address, netmask, auth_method AS method,
  user_name AS users FROM pg_catalog.pg_hba_file_rules) r),
'superusers', ARRAY(SELECT rolname FROM role WHERE rolname OPERATOR(pg_catalog.<>) 'postgres' AND EXISTS (
  SELECT FROM pg_catalog.pg_roles s WHERE s.rolsuper AND pg_catalog.pg_has_role(role.oid, s.oid, 'MEMBER'))),
'unlimited', ARRAY(SELECT rolname FROM role WHERE rolconnlimit OPERATOR(pg_catalog.<) 0),
'md5', ARRAY(SELECT rolname FROM role WHERE rolpassword OPERATOR(pg_catalog.~) '^md5'),
'senders', ARRAY(SELECT DISTINCT rolname FROM role JOIN pg_catalog.pg_stat_replication
  ON usesysid OPERATOR(pg_catalog.=) role.oid WHERE rolsuper),
'isreplica', pg_catalog.pg_is_in_recovery(),
'isarchiverfailing', (SELECT last_failed_time OPERATOR(pg_catalog.>) coalesce(last_archived_time, '-infinity')
  OR EXISTS (SELECT FROM pg_catalog.pg_ls_archive_statusdir() WHERE name OPERATOR(pg_catalog.~~) '%.ready'
    AND pg_catalog.age(pg_catalog.now(), greatest(modification, last_archived_time)) OPERATOR(pg_catalog.>) '20 s')
  FROM pg_catalog.pg_stat_archiver));
`

// Audit makes the checks. If PostgreSQL does not respond, it returns the host's results with the error.
func Audit(ctx context.Context, o *runner.Observer) ([]audit.Result, error) {
	results, local := auditHost(ctx, o), member.Server(o.View)
	var s server
	if err := local.Query(ctx, o, "postgres", readServer, nil, &s); err != nil {
		return results, fmt.Errorf("cannot query PostgreSQL: %w", err)
	}
	return slices.Concat(results, s.auditSettings(), s.auditLibraries(o.View), s.auditRules(), s.auditRoles(),
		s.auditTLS(), s.auditFiles(ctx, o), s.auditArchive(ctx, o), []audit.Result{auditSchemas(ctx, o)}), nil
}

func auditSchemas(ctx context.Context, o *runner.Observer) audit.Result {
	open, err := publicschema.ListOpen(ctx, o, member.Server(o.View).Query)
	if err != nil {
		return audit.Failed("4.10", err)
	}
	names := lists.Map(open, func(schema publicschema.Schema) string { return schema.Database })
	return audit.JudgeList("4.10", "databases in which every role may use it", names)
}

func (s server) auditRoles() []audit.Result {
	stored := audit.JudgeList("5.12", "roles with an MD5 password", s.MD5)
	if s.Settings["password_encryption"] != "scram-sha-256" {
		stored = s.judge("5.12", false, "password_encryption")
	}
	return []audit.Result{
		audit.JudgeList("4.3", "other superusers, and members of one", s.Superusers),
		audit.JudgeList("5.5", "roles without a limit", s.Unlimited),
		audit.JudgeList("7.1", "superusers that are replicating", s.Senders), stored,
	}
}
