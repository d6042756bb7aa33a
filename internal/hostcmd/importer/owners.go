package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules/quote"
)

const sharedOwnerManual = "docs/import.md#an-owner-that-cannot-be-granted"

// missingOwner is an owner on the source whose privileges the role of the import lacks.
type missingOwner struct {
	Name, Quoted string
	Schemas      []string // of its relations
	// IsGrantable is set if a role without superuser can grant it.
	IsGrantable, IsSuperuser, UsesIAM bool
	// Shared is the quoted role that can own the objects in its place.
	Shared    string
	HasShared bool
	// Changes are the statements that give them to that role, up to the word TO.
	Changes []string
}

// selectMissingOwners changes the owner of no view or function, since those run with their owner's privileges. A
// materialized view may read views, and a sequence cannot change its owner before its table.
const selectMissingOwners = `WITH relations AS (
  SELECT c.oid::pg_catalog.regclass AS name, relowner, relkind, nspname FROM ` + userRelations + ` AND e.oid IS NULL
    AND relkind OPERATOR(pg_catalog.=) ANY ('{r,p,S,m,v}') AND NOT pg_catalog.pg_has_role(relowner, 'USAGE')),
changes AS (SELECT datdba AS owner, 1 AS step, pg_catalog.format('ALTER DATABASE %I OWNER', datname) AS change
    FROM pg_catalog.pg_database WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()
  UNION SELECT relowner, 2, pg_catalog.format('GRANT USAGE, CREATE ON SCHEMA %I', nspname) FROM relations
  UNION SELECT relowner, CASE WHEN relkind OPERATOR(pg_catalog.=) 'S' THEN 4 ELSE 3 END, pg_catalog.format(
    CASE WHEN relkind OPERATOR(pg_catalog.=) 'v' THEN 'GRANT SELECT ON %s' ELSE 'ALTER TABLE %s OWNER' END, name)
    FROM relations
  UNION SELECT lomowner, 5, pg_catalog.format('ALTER LARGE OBJECT %s OWNER', oid)
    FROM pg_catalog.pg_largeobject_metadata WHERE NOT pg_catalog.pg_has_role(lomowner, 'USAGE'))
SELECT rolname AS name, pg_catalog.quote_ident(rolname) AS quoted, rolsuper AS isSuperuser, shared,
  pg_catalog.to_regrole(shared) IS NOT NULL AS hasShared,
  ARRAY(SELECT DISTINCT nspname FROM relations WHERE relowner OPERATOR(pg_catalog.=) r.oid
    AND relkind OPERATOR(pg_catalog.<>) 'v') AS schemas,
  ARRAY(SELECT change FROM changes WHERE owner OPERATOR(pg_catalog.=) r.oid ORDER BY step, 1 LIMIT 100) AS changes,
  pg_catalog.current_setting('server_version_num')::pg_catalog.int4 OPERATOR(pg_catalog.<) 160000 OR EXISTS (
    SELECT FROM pg_catalog.pg_auth_members WHERE roleid OPERATOR(pg_catalog.=) r.oid AND admin_option) AS isGrantable,
  pg_catalog.pg_has_role(r.oid, pg_catalog.to_regrole('rds_iam'), 'MEMBER') AS usesIAM
FROM pg_catalog.pg_roles r, pg_catalog.quote_ident(pg_catalog.concat(rolname, '_tables')) shared
WHERE NOT pg_catalog.pg_has_role(r.oid, 'USAGE')
  AND r.oid OPERATOR(pg_catalog.=) ANY (SELECT owner FROM changes WHERE pg_catalog.starts_with(change, 'ALTER'))
ORDER BY 1`

// refuseOwners refuses what the role of the import could not publish or write back, and reports whether there is any.
func (l *link) refuseOwners(ctx context.Context) (bool, error) {
	if l.IsReverse { // the owner could not connect to follow the advice
		return false, nil
	}
	owners, err := queryRows[missingOwner](ctx, l.source, selectMissingOwners)
	owners = slices.DeleteFunc(owners, func(o missingOwner) bool { return o.Name == SupabaseAuthOwner })
	if len(owners) == 0 {
		return false, err
	}
	roles, err := l.source.listRoles(ctx)
	if err != nil {
		return false, err
	}
	l.adviseOwners(owners, l.listVendorRoles(listRoleNames(roles)))
	return true, nil
}

func (l *link) adviseOwners(owners []missingOwner, vendors []string) {
	user := quote.Identifier(l.Source.User)
	what := user + " lacks the privileges of the owners of " + l.database + " and its objects"
	var grantable, services, schemas []string
	for _, o := range owners {
		switch isGroup := IsVendorAdminGroup(o.Name); {
		case slices.Contains(vendors, o.Name) && !isGroup:
			services, schemas = append(services, o.Name), append(schemas, o.Schemas...)
		case isGroup, o.IsSuperuser, o.IsGrantable && !o.UsesIAM:
			grantable = append(grantable, o.Quoted)
		default:
			l.refuse(what+": "+o.Quoted, advice.Say(o.adviseSharing(user, l.database)))
		}
	}
	const others = "choose other databases with -e databases"
	l.refuseNamed("", what, grantable, advice.Say("on the source: GRANT "+joinNames(grantable)+" TO "+user+", which "+
		"lets it act as "+
		"they do, also as a superuser; or change the owners; or "+others))
	fix := others
	if len(schemas) > 0 && !slices.Contains(schemas, "public") {
		schemas = slices.Compact(slices.Sorted(slices.Values(append(schemas, l.Excluded.Schemas...))))
		fix = "if the applications need nothing in those schemas, begin the import with -e " +
			quote.ShellIfNeeded("exclude_schemas="+strings.Join(schemas, ",")) + "; or " + others
	}
	l.refuseNamed("", l.database+" has objects of the service's own roles, which no customer can publish", services,
		advice.Say(fix))
}

// adviseSharing gives each owner a role of its own, so that no other role gains a privilege.
func (o missingOwner) adviseSharing(user, database string) string {
	why := "only a superuser can grant that role"
	if o.UsesIAM {
		why = "that role would pass on rds_iam, which disables passwords"
	}
	if len(o.Changes) > maxNames {
		return why + ", so give its tables to a role that both share, with the script in " + sharedOwnerManual
	}
	var statements []string
	if !o.HasShared {
		statements = []string{"CREATE ROLE " + o.Shared}
	}
	statements = append(statements, "GRANT "+o.Shared+" TO "+o.Quoted+", "+user)
	for _, change := range o.Changes {
		statements = append(statements, change+" TO "+o.Shared)
	}
	return fmt.Sprintf("%s, so give its tables to a role that both share. On the source, as %s in %s: %s; see %s",
		why, o.Quoted, database, strings.Join(statements, "; "), sharedOwnerManual)
}

// isOfSupabaseAuth is a condition on pg_class.
const isOfSupabaseAuth = "pg_catalog.pg_get_userbyid(relowner) OPERATOR(pg_catalog.=) '" + SupabaseAuthOwner + "'"
