package objects

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// readAllSchemas takes privileges without a schema, and returns those to grant or revoke, for each schema. Unlike
// readGrants, it reads each catalog once, since a database may have a schema for each of thousands of tenants.
//
// It leaves out the schemas of superusers, which hold the tables of extensions such as cron.job.
const readAllSchemas = `WITH
want AS (SELECT pg_catalog.json_object_field_text(e, 'kind') AS kind,
    pg_catalog.json_object_field_text(e, 'name') AS name, pg_catalog.json_object_field_text(e, 'creator') AS creator
  FROM pg_catalog.json_array_elements(:'privileges'::pg_catalog.json) e),
creator AS (SELECT oid, rolname, rolsuper FROM pg_catalog.pg_roles
  WHERE EXISTS (SELECT FROM want WHERE creator OPERATOR(pg_catalog.=) rolname)),
space AS (SELECT s.oid, nspname, coalesce(nspacl, pg_catalog.acldefault('n', nspowner)) AS acl
  FROM pg_catalog.pg_namespace s JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) nspowner
  WHERE nspname OPERATOR(pg_catalog.!~) '^(pg_|information_schema$)' AND (nspname OPERATOR(pg_catalog.=) 'public'
    OR NOT rolsuper OR EXISTS (SELECT FROM creator c WHERE c.oid OPERATOR(pg_catalog.=) nspowner))),
kinds(kind, stored, code) AS (
  VALUES ('schema', 'n', 'n'), ('tables', 'r', 'r'), ('sequences', 'S', 's'), ('functions', 'f', 'f')),
object(kind, schema, creator, acl) AS (
  SELECT 'database', ''::pg_catalog.name, ''::pg_catalog.name, coalesce(datacl, pg_catalog.acldefault('d', datdba))
    FROM pg_catalog.pg_database WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()
  UNION ALL SELECT 'schema', nspname, '', acl FROM space
  UNION ALL SELECT 'tables', nspname, '', coalesce(relacl, pg_catalog.acldefault('r', relowner))
    FROM pg_catalog.pg_class JOIN space s ON s.oid OPERATOR(pg_catalog.=) relnamespace
    WHERE relkind OPERATOR(pg_catalog.=) ANY ('{r,v,m,f,p}')
  UNION ALL SELECT 'sequences', nspname, '', coalesce(relacl, pg_catalog.acldefault('s', relowner))
    FROM pg_catalog.pg_class JOIN space s ON s.oid OPERATOR(pg_catalog.=) relnamespace
    WHERE relkind OPERATOR(pg_catalog.=) 'S'
  UNION ALL SELECT 'functions', nspname, '', coalesce(proacl, pg_catalog.acldefault('f', proowner))
    FROM pg_catalog.pg_proc p JOIN space s ON s.oid OPERATOR(pg_catalog.=) pronamespace
    WHERE :'revoke' OR NOT EXISTS (SELECT FROM (` + withheldFunctions + `) w WHERE objoid OPERATOR(pg_catalog.=) p.oid)
  UNION ALL SELECT kind, '', rolname, coalesce(defaclacl, pg_catalog.acldefault(code::pg_catalog."char", c.oid))
    FROM creator c CROSS JOIN kinds LEFT JOIN pg_catalog.pg_default_acl ON defaclrole OPERATOR(pg_catalog.=) c.oid
      AND defaclnamespace OPERATOR(pg_catalog.=) 0 AND defaclobjtype::pg_catalog.text OPERATOR(pg_catalog.=) stored
    WHERE NOT (rolsuper AND kind OPERATOR(pg_catalog.=) 'functions')
  UNION ALL SELECT kind, nspname, rolname, defaclacl
    FROM pg_catalog.pg_default_acl JOIN space s ON s.oid OPERATOR(pg_catalog.=) defaclnamespace
    JOIN creator c ON c.oid OPERATOR(pg_catalog.=) defaclrole
    JOIN kinds ON defaclobjtype::pg_catalog.text OPERATOR(pg_catalog.=) stored WHERE :'revoke')
SELECT coalesce(pg_catalog.json_agg(d), '[]'::pg_catalog.json) FROM (
  SELECT DISTINCT w.creator, o.schema, w.kind, w.name
  FROM want w JOIN object o ON o.kind OPERATOR(pg_catalog.=) w.kind AND o.creator OPERATOR(pg_catalog.=) w.creator
  WHERE :'revoke' OPERATOR(pg_catalog.=) EXISTS (SELECT FROM pg_catalog.aclexplode(o.acl)
    WHERE privilege_type OPERATOR(pg_catalog.=) w.name AND grantee OPERATOR(pg_catalog.=)
      coalesce((SELECT oid FROM pg_catalog.pg_roles WHERE rolname OPERATOR(pg_catalog.=) :'to'), 0))
  ORDER BY 1, 2, 3, 4) d;
`

// allSchemasChange returns the change for a grant with all_schemas, given its privileges.
func (v *catalogCache) allSchemasChange(
	ctx context.Context, r modules.Reader, db Database, g Grant, list []privilege,
) (*modules.Change, error) {
	var differ []privilege
	values := map[string]string{"privileges": inJSON(list), "to": g.To, "revoke": strconv.FormatBool(g.isAbsent())}
	if err := v.Query(ctx, r, db.Name, readAllSchemas, values, &differ); err != nil {
		return nil, err
	}
	for i := range differ {
		differ[i].N, differ[i].To = i, g.To
	}
	return v.privilegeChange(db, g, differ), nil
}

func (g Grant) validateAllSchemas(v *runner.View, key string, db Database) {
	switch {
	case g.Schema != "":
		v.Problem(key, "cannot be combined with `schema`; remove one of them")
	case slices.Contains(g.creatorRoles(db), pgusers.Superuser):
		v.Problem(key, "would cover all that postgres creates, also the tables of extensions; give the database another "+
			"`owner`, or name only the roles that run migrations in `created_by`")
	case slices.ContainsFunc(db.Grants, g.isOppositeOf):
		v.Problem(key, "one entry grants %s a privilege that another one revokes, but all_schemas allows no exceptions; "+
			"write an entry for each schema", g.To)
	}
}

// isOppositeOf reports whether one entry grants a privilege that the other revokes, regardless of their schemas.
func (g Grant) isOppositeOf(other Grant) bool {
	overlap := func(a, b []string) bool {
		return slices.ContainsFunc(a, func(x string) bool {
			return slices.ContainsFunc(b, func(y string) bool { return strings.EqualFold(x, y) })
		})
	}
	return g.To == other.To && g.isAbsent() != other.isAbsent() && (g.Create && other.Create ||
		overlap(g.Tables, other.Tables) || overlap(g.Sequences, other.Sequences) || overlap(g.Functions, other.Functions))
}
