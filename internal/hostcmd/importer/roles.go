package importer

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/internal/quote"
)

// role is a role that is not predefined.
type role struct {
	Name     string
	CanLogIn bool
	MemberOf []string
}

func (s *session) listRoles(ctx context.Context) ([]role, error) {
	return queryRows[role](ctx, s, `SELECT rolname AS name, rolcanlogin AS canLogIn,
  ARRAY(SELECT pg_catalog.pg_get_userbyid(roleid) FROM pg_catalog.pg_auth_members
    WHERE member OPERATOR(pg_catalog.=) r.oid) AS memberOf
FROM pg_catalog.pg_roles r WHERE rolname OPERATOR(pg_catalog.!~) '^pg_'`)
}

func listRoleNames(roles []role) (names []string) {
	for _, r := range roles {
		names = append(names, r.Name)
	}
	return names
}

func isLeftOut(name string) bool { return IsVendorRole(name) || isOwnRole(name) }

const (
	selectShowsPasswords = "SELECT pg_catalog.has_table_privilege('pg_catalog.pg_authid', 'SELECT')"
	selectWithSCRAM      = "SELECT rolname FROM pg_catalog.pg_authid WHERE pg_catalog.starts_with(rolpassword, 'SCRAM')"
)

// reviewRoles names the roles that could not log in, or would have other privileges.
func (t *task) reviewRoles(ctx context.Context) error {
	source, local := t.keep(t.describeSource("")), t.keep(t.describeLocal("postgres"))
	all, err := source.listRoles(ctx)
	if err != nil {
		return err
	}
	known, err := local.queryList(ctx, selectWithSCRAM)
	if err != nil {
		return err
	}
	shows, err := source.queryBool(ctx, selectShowsPasswords)
	if err != nil {
		return err
	}
	if shows {
		given, err := source.queryList(ctx, selectWithSCRAM)
		if err != nil {
			return err
		}
		known = append(known, given...)
	}
	copied := filter(all, func(r role) bool { return !isLeftOut(r.Name) })
	t.refuseNamed("passwords", "these roles could not log in, since the source gives no SCRAM password for them",
		subtract(listRoleNames(filter(copied, func(r role) bool { return r.CanLogIn })), known),
		"add each to postgres.roles with its password, and run `pgrun site.yml`; or create it with its password on "+
			"the new leader")
	t.warnNamed("the vendor's roles are left out, and what they own goes to "+t.Source.User,
		filter(listRoleNames(all), IsVendorRole))
	t.warnNamed("these roles lose their membership in postgres or in a vendor's role, and may need grants instead",
		listRoleNames(filter(copied, func(r role) bool {
			return r.Name != t.Source.User && slices.ContainsFunc(r.MemberOf, isLeftOut)
		})))
	here, err := local.listRoles(ctx)
	if err != nil {
		return err
	}
	t.warnNamed("only the new cluster has these roles and memberships", subtract(listGrants(here), listGrants(all)))
	return nil
}

func listGrants(roles []role) (list []string) {
	for _, r := range filter(roles, func(r role) bool { return !isLeftOut(r.Name) }) {
		list = append(list, r.Name)
		for _, group := range r.MemberOf {
			list = append(list, r.Name+" in "+group)
		}
	}
	return list
}

// The patterns are for the output of pg_dumpall with --quote-all-identifiers.
var (
	dumpPart       = regexp.MustCompile(`(?m)^(?:--|\\).*$|^[A-Z](?:[^;'"]|'[^']*'|"[^"]*")*;`)
	roleStatement  = regexp.MustCompile(`^(CREATE|ALTER|COMMENT ON) ROLE ((?:"[^"]*")+)( WITH )?`)
	roleGrant      = regexp.MustCompile(`^GRANT (?:[A-Z, ]+ ON PARAMETER )?((?:"[^"]*")+) TO ((?:"[^"]*")+|PUBLIC)`)
	grantor        = regexp.MustCompile(` GRANTED BY (?:"[^"]*")+;$`)
	passwordClause = regexp.MustCompile(` PASSWORD '[^']*'`)
)

func unquoteName(quoted string) string { return strings.ReplaceAll(quoted[1:len(quoted)-1], `""`, `"`) }

// chooseRoleStatements returns what to run of a dump of roles. The inventory keeps the last word on its roles.
func (t *task) chooseRoleStatements(dump string, existing []string) (statements []string) {
	for _, text := range dumpPart.FindAllString(dump, -1) {
		if m := roleGrant.FindStringSubmatch(text); m != nil {
			if !isLeftOut(unquoteName(m[1])) && !isLeftOut(unquoteName(m[2])) {
				statements = append(statements, grantor.ReplaceAllString(text, ";")) // the grantor may lack ADMIN here
			}
		} else if m := roleStatement.FindStringSubmatch(text); m != nil {
			switch name := unquoteName(m[2]); {
			case isLeftOut(name), m[1] == "CREATE" && slices.Contains(existing, name):
			case m[3] == "" || !slices.Contains(t.HasPassword, name):
				statements = append(statements, text)
			case !t.IsCopied:
				statements = append(statements, passwordClause.ReplaceAllString(text, ""))
			}
		}
	}
	return statements
}

// selectSettingsOfAll returns the statements for ALTER ROLE ALL, which pg_dumpall leaves out.
const selectSettingsOfAll = `SELECT pg_catalog.format(
  'SELECT pg_catalog.set_config(%L, %L, true); ALTER ROLE ALL SET %1$I FROM CURRENT',
  pg_catalog.split_part(c, '=', 1), pg_catalog.substring(c, '=(.*)'))
FROM pg_catalog.pg_db_role_setting, pg_catalog.unnest(setconfig) c
WHERE setdatabase OPERATOR(pg_catalog.=) 0 AND setrole OPERATOR(pg_catalog.=) 0`

// copyRoles creates and updates roles. It drops none.
func (t *task) copyRoles(ctx context.Context) error {
	source, local := t.keep(t.describeSource("")), t.keep(t.describeLocal("postgres"))
	shows, err := source.queryBool(ctx, selectShowsPasswords)
	if err != nil {
		return err
	}
	args := []string{"--roles-only", "--quote-all-identifiers", "--encoding=UTF8", "--database=" + source.database}
	if !shows {
		args = append(args, "--no-role-passwords")
	}
	dump, err := t.runDump(ctx, source, "pg_dumpall", args...)
	if err != nil {
		return err
	}
	existing, err := local.listRoles(ctx)
	if err != nil {
		return err
	}
	ofAll, err := source.queryList(ctx, selectSettingsOfAll)
	if err != nil {
		return err
	}
	statements := append(t.chooseRoleStatements(dump, listRoleNames(existing)), ofAll...)
	if !slices.Contains(listRoleNames(existing), Forward) {
		statements = append(statements, "CREATE ROLE "+Forward)
	}
	statements = append(statements, "GRANT pg_read_all_data TO "+Forward,
		"ALTER ROLE "+Forward+" SET default_transaction_read_only TO off",
		"ALTER ROLE "+Forward+" LOGIN REPLICATION BYPASSRLS PASSWORD "+literal(t.MembersPassword))
	for _, statement := range statements {
		switch err := local.exec(ctx, statement); {
		case hasState(err, stateUnknownObject), hasState(err, stateInvalidValue): // a setting of another version
			t.warn("a role's setting is left out: " + err.Error())
		case err != nil:
			return err
		}
	}
	return nil
}

// withStandIns runs a restore with temporary roles in place of those that are left out, since the dump names them.
func (l *link) withStandIns(ctx context.Context, admin *session, restore func() error) error {
	const mark = "'stands in during a pgrun import'"
	wanted, err := l.source.listRoles(ctx)
	if err != nil {
		return err
	}
	existing, err := admin.listRoles(ctx)
	if err != nil {
		return err
	}
	for _, name := range subtract(filter(listRoleNames(wanted), isLeftOut), listRoleNames(existing)) {
		name = quote.Identifier(name)
		if err := admin.exec(ctx, "CREATE ROLE "+name, "COMMENT ON ROLE "+name+" IS "+mark); err != nil {
			return err
		}
	}
	if err := restore(); err != nil {
		return err
	}
	names, err := admin.queryList(ctx, `SELECT oid::pg_catalog.regrole FROM pg_catalog.pg_roles
  WHERE pg_catalog.shobj_description(oid, 'pg_authid') OPERATOR(pg_catalog.=) `+mark)
	if len(names) == 0 {
		return err
	}
	list := strings.Join(names, ", ")
	return l.local.exec(ctx, "REASSIGN OWNED BY "+list+" TO "+quote.Identifier(l.Source.User), "DROP OWNED BY "+list,
		"DROP ROLE "+list)
}

// roleMap has the source's roles that have another name in the new cluster. No name is quoted.
type roleMap map[string]string

// readRoleMap gives a vendor's superuser the name of the cluster's own, which an ordinary role must not get.
func (t *task) readRoleMap(ctx context.Context) (roleMap, error) {
	source := t.describeSource("")
	defer source.close(ctx)
	isSuper, err := source.queryFacts(ctx,
		"SELECT rolname AS name, rolsuper::pg_catalog.text AS value FROM pg_catalog.pg_roles")
	names := roleMap{}
	for name, is := range isSuper {
		if is == "true" && IsVendorRole(name) {
			names[name] = "postgres"
		} else if is == "false" && name == "postgres" {
			names[name] = "source_postgres"
		}
	}
	return names, err
}
