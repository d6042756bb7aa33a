// Package publicschema finds and revokes the privileges of PUBLIC on the schema public.
package publicschema

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/host/perdatabase"
	"github.com/pgrun/pgrun/modules"
)

// Query is postgres.Server.Query.
type Query func(ctx context.Context, r modules.Reader, database, text string, values map[string]string, into any) error

// Schema is the schema public of one database.
type Schema struct {
	Database string
	IsOpen   bool // PUBLIC has a privilege on it
	IsShared bool // PUBLIC also has one on a table that is not an extension's
}

// The database postgres comes last, since the last session stays open, and one in a template blocks CREATE DATABASE.
const readDatabases = `SELECT pg_catalog.json_agg(datname ORDER BY datname OPERATOR(pg_catalog.=) 'postgres', datname)
FROM pg_catalog.pg_database WHERE datallowconn AND datconnlimit OPERATOR(pg_catalog.<>) '-2';
`

const readSchema = `SELECT pg_catalog.json_build_object(
'isopen', pg_catalog.has_schema_privilege('public', public, 'USAGE, CREATE'),
'isshared', EXISTS (SELECT FROM pg_catalog.pg_class c
  WHERE relnamespace OPERATOR(pg_catalog.=) public AND relkind OPERATOR(pg_catalog.=) ANY ('{r,p,v,m,f}')
  AND pg_catalog.has_any_column_privilege('public', c.oid, 'SELECT, INSERT, UPDATE')
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid OPERATOR(pg_catalog.=) c.tableoid
    AND objid OPERATOR(pg_catalog.=) c.oid AND deptype OPERATOR(pg_catalog.=) 'e')))
FROM (SELECT pg_catalog.to_regnamespace('public')::pg_catalog.oid AS public) schema;
`

// ListDatabases returns the databases that accept connections, in the order in which to query them.
func ListDatabases(ctx context.Context, r modules.Reader, query Query) (names []string, err error) {
	err = query(ctx, r, "postgres", readDatabases, nil, &names)
	return names, err
}

// ListOpen returns the schemas that every role may use, from all databases that accept connections.
func ListOpen(ctx context.Context, r modules.Reader, query Query) ([]Schema, error) {
	databases, err := ListDatabases(ctx, r, query)
	if err != nil {
		return nil, err
	}
	schemas, err := perdatabase.Map(ctx, databases, func(ctx context.Context, name string) (Schema, error) {
		schema := Schema{Database: name}
		if err := query(ctx, r, name, readSchema, nil, &schema); err != nil {
			return schema, fmt.Errorf("database %s: %w", name, err)
		}
		return schema, nil
	})
	return lists.Filter(schemas, func(s Schema) bool { return s.IsOpen }), err
}

// heirs are the roles that get what PUBLIC had, so that applications keep working: those that are connected to the
// database, own something there, or were granted something there.
const heirs = `SELECT r.oid, rolname FROM pg_catalog.pg_roles r, pg_catalog.pg_database d
  WHERE d.datname OPERATOR(pg_catalog.=) pg_catalog.current_database() AND NOT rolsuper
  AND (EXISTS (SELECT FROM pg_catalog.pg_shdepend WHERE refobjid OPERATOR(pg_catalog.=) r.oid
      AND (dbid OPERATOR(pg_catalog.=) d.oid
        OR classid OPERATOR(pg_catalog.=) d.tableoid AND objid OPERATOR(pg_catalog.=) d.oid))
    OR EXISTS (SELECT FROM pg_catalog.pg_stat_activity
      WHERE usesysid OPERATOR(pg_catalog.=) r.oid AND datid OPERATOR(pg_catalog.=) d.oid))`

// Revoke takes the schema from PUBLIC, and grants it to the heirs.
const Revoke = `BEGIN;
WITH heir AS (` + heirs + `)
SELECT pg_catalog.format('GRANT %s ON SCHEMA public TO %I', privilege, rolname)
FROM heir, pg_catalog.unnest(ARRAY['USAGE', 'CREATE']) privilege
WHERE pg_catalog.has_schema_privilege('public', 'public', privilege)
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_namespace WHERE nspname OPERATOR(pg_catalog.=) 'public'
    AND pg_catalog.pg_has_role(heir.oid, nspowner, 'USAGE')) \gexec
REVOKE ALL ON SCHEMA public FROM "public";
COMMIT;
`

// ReadExcluded names some of the login roles that Revoke would shut out of a schema that is not empty.
const ReadExcluded = `WITH heir AS (` + heirs + `)
SELECT pg_catalog.to_json(ARRAY(SELECT rolname FROM pg_catalog.pg_roles r
WHERE rolcanlogin AND rolname OPERATOR(pg_catalog.!~) '^(replicator|rewind_user|pgbouncer|pgrun_.*)$'
  AND pg_catalog.has_database_privilege(r.oid, pg_catalog.current_database(), 'CONNECT')
  AND NOT pg_catalog.pg_has_role(r.oid, 'pg_read_all_data', 'USAGE')
  AND NOT EXISTS (SELECT FROM heir WHERE pg_catalog.pg_has_role(r.oid, heir.oid, 'USAGE'))
  AND EXISTS (SELECT FROM pg_catalog.pg_depend, pg_catalog.pg_namespace n WHERE nspname OPERATOR(pg_catalog.=) 'public'
    AND refclassid OPERATOR(pg_catalog.=) n.tableoid AND refobjid OPERATOR(pg_catalog.=) n.oid)
ORDER BY rolname LIMIT 50));
`
