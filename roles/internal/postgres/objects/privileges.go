package objects

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// grantCount counts the objects on which a privilege is granted directly to the role. A privilege inherited from a
// membership or from public does not count, because it could be revoked at any time.
type grantCount struct {
	N      int  `json:"n"`
	Has    int  `json:"has"`
	Lacks  int  `json:"lacks"`
	Schema bool `json:"schema"` // the schema exists
}

// withheldFunctions selects the functions that an extension's script revokes from public.
const withheldFunctions = `
SELECT i.objoid FROM pg_catalog.pg_init_privs i WHERE i.classoid OPERATOR(pg_catalog.=)
  'pg_catalog.pg_proc'::pg_catalog.regclass
  AND NOT EXISTS (SELECT FROM pg_catalog.aclexplode(i.initprivs) a WHERE a.grantee OPERATOR(pg_catalog.=) 0)
`

// grantExecuteSQL grants EXECUTE on the functions of a schema. It avoids GRANT ... ON ALL ROUTINES, which would also
// cover the functions that pgrun deliberately excludes.
func (p privilege) grantExecuteSQL(name func(kind, value string) string) string {
	to := "'PUBLIC'"
	if p.To != "public" {
		to = "pg_catalog.quote_ident(" + asLiteral(name("to", p.To)) + ")"
	}
	return `SELECT pg_catalog.format('GRANT EXECUTE ON ROUTINE %s TO %s',
	  pg_catalog.string_agg(p.oid::pg_catalog.regprocedure::pg_catalog.text, ', '), ` + to + `)
FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_namespace s ON s.oid OPERATOR(pg_catalog.=) p.pronamespace
WHERE s.nspname OPERATOR(pg_catalog.=) ` + asLiteral(name("schema", p.Schema)) + ` AND NOT EXISTS (SELECT FROM (` +
		withheldFunctions + `) w WHERE w.objoid OPERATOR(pg_catalog.=) p.oid)
HAVING pg_catalog.count(*) OPERATOR(pg_catalog.>) 0 \gexec
`
}

// asLiteral quotes a psql variable as a string literal instead of an identifier.
func asLiteral(variable string) string { return strings.ReplaceAll(variable, `"`, `'`) }

// readGrants reads the ACLs. An object without an ACL has PostgreSQL's default privileges. For future objects there is
// one ACL per creator, schema and kind; if that ACL is missing, the privilege counts as not granted. The default ACL
// for all schemas is read only for functions, which PostgreSQL grants to public by default. A privilege on a
// superuser's future functions is never reported as missing, because granting it would also cover the functions of
// extensions, even withheld ones.
const readGrants = `WITH
want AS (SELECT pg_catalog.json_object_field_text(e, 'n')::pg_catalog.int4 AS n,
  pg_catalog.json_object_field_text(e, 'kind') AS kind,
    pg_catalog.json_object_field_text(e, 'name') AS name, pg_catalog.json_object_field_text(e, 'creator') AS creator,
    CASE WHEN pg_catalog.json_object_field_text(e, 'role') OPERATOR(pg_catalog.=) 'public'
      THEN 0::pg_catalog.oid ELSE r.oid END AS grantee,
    s.oid AS space, c.oid AS owner, c.rolsuper AND pg_catalog.json_object_field_text(e,
      'kind') OPERATOR(pg_catalog.=) 'functions' AS super
  FROM pg_catalog.json_array_elements(:'privileges'::pg_catalog.json) e
  LEFT JOIN pg_catalog.pg_roles r ON r.rolname OPERATOR(pg_catalog.=) pg_catalog.json_object_field_text(e, 'role')
  LEFT JOIN pg_catalog.pg_namespace s ON s.nspname OPERATOR(pg_catalog.=) pg_catalog.json_object_field_text(e, 'schema')
  LEFT JOIN pg_catalog.pg_roles c ON c.rolname OPERATOR(pg_catalog.=) pg_catalog.json_object_field_text(e, 'creator')),
object AS (
  SELECT 'database' AS kind, NULL::pg_catalog.oid AS space, NULL::pg_catalog.oid AS owner, coalesce(datacl,
    pg_catalog.acldefault('d', datdba)) AS acl, false AS kept
    FROM pg_catalog.pg_database WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()
  UNION ALL SELECT 'schema', oid, NULL, coalesce(nspacl, pg_catalog.acldefault('n', nspowner)), false
    FROM pg_catalog.pg_namespace
  UNION ALL SELECT 'tables', relnamespace, NULL, coalesce(relacl, pg_catalog.acldefault('r', relowner)), false
    FROM pg_catalog.pg_class
    WHERE pg_catalog.strpos('rvmfp', relkind::pg_catalog.text) OPERATOR(pg_catalog.>) 0
  UNION ALL SELECT 'sequences', relnamespace, NULL, coalesce(relacl, pg_catalog.acldefault('s', relowner)),
    false FROM pg_catalog.pg_class
    WHERE relkind OPERATOR(pg_catalog.=) 'S'
  UNION ALL SELECT 'functions', pronamespace, NULL, coalesce(proacl, pg_catalog.acldefault('f', proowner)),
    EXISTS (SELECT FROM (` + withheldFunctions + `) w WHERE w.objoid OPERATOR(pg_catalog.=) oid) FROM pg_catalog.pg_proc
  UNION ALL SELECT CASE WHEN defaclobjtype OPERATOR(pg_catalog.=) 'r' THEN 'tables'
    WHEN defaclobjtype OPERATOR(pg_catalog.=) 'S' THEN 'sequences' ELSE 'functions' END, defaclnamespace,
    defaclrole, defaclacl, false
    FROM pg_catalog.pg_default_acl WHERE defaclobjtype OPERATOR(pg_catalog.=) 'r'
      OR defaclobjtype OPERATOR(pg_catalog.=) 'S' OR defaclobjtype OPERATOR(pg_catalog.=) 'f'
  UNION ALL SELECT 'functions', NULL, r.oid, coalesce((SELECT d.defaclacl FROM pg_catalog.pg_default_acl d
    WHERE d.defaclrole OPERATOR(pg_catalog.=) r.oid
      AND d.defaclnamespace OPERATOR(pg_catalog.=) 0 AND d.defaclobjtype OPERATOR(pg_catalog.=) 'f'),
        pg_catalog.acldefault('f', r.oid)), false
    FROM pg_catalog.pg_roles r WHERE NOT r.rolsuper AND EXISTS (SELECT FROM want w
      WHERE w.owner OPERATOR(pg_catalog.=) r.oid AND w.space IS NULL)),
look AS (
  SELECT w.n, w.space IS NOT NULL AS there, o.kind IS NOT NULL AS found, EXISTS (SELECT
    FROM pg_catalog.aclexplode(o.acl) a
      WHERE a.grantee OPERATOR(pg_catalog.=) w.grantee AND a.privilege_type OPERATOR(pg_catalog.=) w.name) AS
        has, w.owner IS NOT NULL AS later, o.kept OR w.super AS kept
  FROM want w LEFT JOIN object o ON o.kind OPERATOR(pg_catalog.=) w.kind
    AND (o.space OPERATOR(pg_catalog.=) w.space OR o.space IS NULL AND w.space IS NULL)
    AND (o.owner OPERATOR(pg_catalog.=) w.owner OR o.owner IS NULL AND w.owner IS NULL))
SELECT coalesce(pg_catalog.json_agg(pg_catalog.json_build_object('n', n, 'schema', there, 'has', has, 'lacks',
  lacks) ORDER BY n), '[]'::pg_catalog.json)
FROM (SELECT n, there, pg_catalog.count(*) FILTER (WHERE found AND has) AS has,
  pg_catalog.count(*) FILTER (WHERE NOT has AND (found OR later) AND kept IS NOT TRUE) AS lacks
  FROM look GROUP BY n, there) counted;
`

// ensureStep grants missing privileges or, with `state: absent`, revokes existing ones.
func (g Grant) ensureStep(t notifier, v *catalogCache, db Database) modules.Module {
	name := fmt.Sprintf("privileges of %s in %s", g.To, db.Name)
	if g.hasSchemaPrivileges() {
		name += "." + cmp.Or(g.targetSchema(), "*")
	}
	return modules.Func{Name: name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		cluster, err := v.readCluster(ctx, r)
		if err != nil {
			return nil, err
		}
		db := db
		if live := cluster.Databases[db.Name]; live != nil && db.Owner == "" {
			db.Owner = live.Owner // the owner does not change
		}
		list := g.listPrivileges(db)
		if cluster.Databases[db.Name] == nil || g.To != "public" && cluster.Roles[g.To] == nil {
			return v.privilegeChange(db, g, list), nil // in check mode the roles may not exist yet
		}
		if g.AllSchemas {
			return v.allSchemasChange(ctx, r, db, g, list)
		}
		live, err := v.countGrants(ctx, r, db, list)
		if err != nil {
			return nil, err
		}
		return v.privilegeChange(db, g, g.choosePrivileges(t, db, list, live)), nil
	}}
}

// choosePrivileges is like diffPrivileges, and warns about a missing schema.
func (g Grant) choosePrivileges(t notifier, db Database, list []privilege, live []grantCount) []privilege {
	differ, waits := g.diffPrivileges(list, live)
	if !waits || g.isAbsent() {
		return differ
	}
	if slices.ContainsFunc(db.Schemas, func(s Schema) bool { return g.coversSchema(s.Name) }) {
		return list // in check mode the schema has not been created
	}
	t.Warn("the database %s has no schema %s yet, so %s got no privileges in it. Add it to the database's `schemas`, "+
		"or run again when a migration has created it", db.Name, g.targetSchema(), g.To)
	return differ
}

// diffPrivileges returns the privileges to grant or revoke. It postpones those in a schema that does not exist yet.
func (g Grant) diffPrivileges(list []privilege, live []grantCount) (differ []privilege, waits bool) {
	for i, p := range list {
		switch {
		case p.Schema != "" && !live[i].Schema:
			waits = true
		case g.isAbsent() && live[i].Has > 0, !g.isAbsent() && live[i].Lacks > 0:
			differ = append(differ, p)
		}
	}
	return differ, waits
}

// countGrants queries the server for the existing grants of each privilege. The results are in the order of the list.
func (v *catalogCache) countGrants(ctx context.Context, r modules.Reader, db Database, list []privilege) ([]grantCount,
	error) {
	var live []grantCount
	if err := v.Query(ctx, r, db.Name, readGrants, map[string]string{"privileges": inJSON(list)}, &live); err != nil {
		return nil, err
	}
	if len(live) != len(list) {
		return nil, fmt.Errorf("queried %d privileges in the database %s, but the server returned %d",
			len(list), db.Name, len(live))
	}
	return live, nil
}

// privilegeChange returns the change that grants or revokes the listed privileges.
func (v *catalogCache) privilegeChange(db Database, g Grant, list []privilege) *modules.Change {
	if len(list) == 0 {
		return nil
	}
	values, text, shown := map[string]string{"database": db.Name}, "BEGIN;\n", []string{}
	for _, p := range list {
		text += p.toSQL(g.isAbsent(), values)
		shown = append(shown, p.String())
	}
	text += "COMMIT;\n"
	before, after, summary := "", joinLines(shown...), "missing: "
	label := modules.Verb("grant").Of("privileges in " + db.Name + " to " + g.To)
	if g.isAbsent() {
		before, after, summary = after, "", "to revoke: "
		label = modules.Verb("revoke").Of("privileges in " + db.Name + " from " + g.To)
	}
	if n := len(shown) - 3; n > 0 {
		shown = append(shown[:3], fmt.Sprintf("%d more", n))
	}
	names := strings.Join(shown, ", ")
	d := description{label: label.Because(names), summary: summary + names, before: before, after: after}
	return sqlChange(v.Server, d, db.Name, text, values)
}

// Queries for the objects that a privilege applies to, with their ACLs and owners.
const (
	thisDatabase = `SELECT datacl AS acl, datdba AS owner, pg_catalog.format('DATABASE %I', datname) AS object
  FROM pg_catalog.pg_database WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()`
	thisSchema = `SELECT nspacl AS acl, nspowner AS owner, pg_catalog.format('SCHEMA %I', nspname) AS object, oid AS space
    FROM pg_catalog.pg_namespace`
	itsTables = `SELECT relacl AS acl, relowner AS owner,
  pg_catalog.format('TABLE %s', oid::pg_catalog.regclass) AS object, relnamespace AS space
  FROM pg_catalog.pg_class WHERE pg_catalog.strpos('rvmfp', relkind::pg_catalog.text) OPERATOR(pg_catalog.>) 0`
	itsSequences = `SELECT relacl AS acl, relowner AS owner,
  pg_catalog.format('SEQUENCE %s', oid::pg_catalog.regclass) AS object, relnamespace AS space
  FROM pg_catalog.pg_class WHERE relkind OPERATOR(pg_catalog.=) 'S'`
	itsFunctions = `SELECT proacl AS acl, proowner AS owner,
  pg_catalog.format('ROUTINE %s', oid::pg_catalog.regprocedure) AS object, pronamespace AS space
  FROM pg_catalog.pg_proc`
)

// revokeOthers revokes a privilege that roles other than the owner have granted. A superuser's REVOKE affects only the
// owner's grants, so the SQL runs SET ROLE for each of the other grantors.
func (p privilege) revokeOthers(name func(kind, value string) string) string {
	to, grantee := "'PUBLIC'", "0::pg_catalog.oid"
	if p.To != "public" {
		role := asLiteral(name("to", p.To))
		to, grantee = "pg_catalog.quote_ident("+role+")",
			"(SELECT oid FROM pg_catalog.pg_roles WHERE rolname OPERATOR(pg_catalog.=) "+role+")"
	}
	objects := map[string]string{"database": thisDatabase, "schema": thisSchema, "tables": itsTables,
		"sequences": itsSequences, "functions": itsFunctions}[p.Kind]
	in := ""
	if p.Schema != "" {
		in = " AND o.space OPERATOR(pg_catalog.=) (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname " +
			"OPERATOR(pg_catalog.=) " + asLiteral(name("schema", p.Schema)) + ")"
	}
	return `SELECT pg_catalog.format('SET LOCAL ROLE %I', g.rolname),
  pg_catalog.format('REVOKE ` + p.Name + ` ON %s FROM %s', o.object, ` + to + `), 'RESET ROLE'
FROM (` + objects + `) o CROSS JOIN LATERAL pg_catalog.aclexplode(o.acl) a
    JOIN pg_catalog.pg_roles g ON g.oid OPERATOR(pg_catalog.=) a.grantor
WHERE a.grantor OPERATOR(pg_catalog.<>) o.owner AND a.privilege_type OPERATOR(pg_catalog.=) '` + p.Name + `'
    AND a.grantee OPERATOR(pg_catalog.=) ` + grantee + in + ` \gexec
`
}
