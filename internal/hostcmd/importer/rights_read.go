package importer

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgrun/pgrun/modules/quote"
)

// selectRights has a row for each right, with the options of all its grantors. Before version 16, a membership always
// has SET, and has INHERIT if its member has. An ACL's grantors leave out the owner, for whom a plain REVOKE acts.
const selectRights = `WITH roles AS (SELECT r.*, rolname::pg_catalog.text AS who FROM pg_catalog.pg_roles r),
ordinary AS (SELECT r.* FROM roles r WHERE who OPERATOR(pg_catalog.!~) '^pg_'),
objects(class, object, owner, acl) AS (
  SELECT 'DATABASE', datname::pg_catalog.text, datdba, coalesce(datacl, pg_catalog.acldefault('d', datdba))
    FROM pg_catalog.pg_database
  UNION ALL SELECT 'TABLESPACE', spcname, spcowner, coalesce(spcacl, pg_catalog.acldefault('t', spcowner))
    FROM pg_catalog.pg_tablespace $parameters),
properties(kind, who, name, value) AS (
  SELECT 'role', who, '', oid::pg_catalog.text FROM ordinary
  UNION ALL SELECT 'flag', who, column1, '' FROM ordinary, LATERAL (VALUES ('LOGIN', rolcanlogin),
    ('SUPERUSER', rolsuper), ('CREATEDB', rolcreatedb), ('CREATEROLE', rolcreaterole), ('NOINHERIT', NOT rolinherit),
    ('REPLICATION', rolreplication), ('BYPASSRLS', rolbypassrls)) f WHERE column2
  UNION ALL SELECT 'limit', who, '', rolconnlimit::pg_catalog.text FROM ordinary
    WHERE rolconnlimit OPERATOR(pg_catalog.>=) 0
  UNION ALL SELECT 'expiry', who, '', rolvaliduntil::pg_catalog.text FROM ordinary
  UNION ALL SELECT 'comment', who, '', pg_catalog.shobj_description(oid, 'pg_authid') FROM ordinary
  UNION ALL SELECT 'label', who, provider, label FROM ordinary JOIN pg_catalog.pg_shseclabel
    ON objoid OPERATOR(pg_catalog.=) oid AND classoid OPERATOR(pg_catalog.=) 'pg_authid'::pg_catalog.regclass
  UNION ALL SELECT 'password', rolname, '', $passwords)
SELECT kind, who AS role, '' AS "group", '' AS class, '' AS object, name, value, NULL::pg_catalog.name[] AS grantors
  FROM properties WHERE value IS NOT NULL
UNION ALL SELECT 'membership', u.who, g.who, '', '', '', pg_catalog.concat_ws(' ',
    CASE WHEN pg_catalog.bool_or(admin_option) THEN 'ADMIN' END,
    CASE WHEN pg_catalog.bool_or($inherit) THEN 'INHERIT' END, CASE WHEN pg_catalog.bool_or($set) THEN 'SET' END),
    pg_catalog.array_agg(pg_catalog.pg_get_userbyid(grantor))
  FROM pg_catalog.pg_auth_members JOIN roles u ON u.oid OPERATOR(pg_catalog.=) member
    JOIN roles g ON g.oid OPERATOR(pg_catalog.=) roleid GROUP BY u.who, g.who
UNION ALL SELECT 'owner', '', '', class, object, '', pg_catalog.pg_get_userbyid(owner), NULL FROM objects
  WHERE class OPERATOR(pg_catalog.<>) 'PARAMETER'
UNION ALL SELECT 'privilege', who, '', class, object, privilege_type,
    CASE WHEN pg_catalog.bool_or(is_grantable) THEN ' WITH GRANT OPTION' END,
    pg_catalog.array_agg(pg_catalog.pg_get_userbyid(grantor)) FILTER (WHERE grantor OPERATOR(pg_catalog.<>) owner)
  FROM objects CROSS JOIN pg_catalog.aclexplode(acl) LEFT JOIN roles ON oid OPERATOR(pg_catalog.=) grantee
  WHERE grantee OPERATOR(pg_catalog.=) 0 OR who IS NOT NULL GROUP BY who, class, object, privilege_type
UNION ALL SELECT 'limit', '', '', 'DATABASE', datname, '', datconnlimit::pg_catalog.text, NULL
  FROM pg_catalog.pg_database WHERE datconnlimit OPERATOR(pg_catalog.>=) 0
UNION ALL SELECT 'label', '', '', 'DATABASE', datname, provider, label, NULL FROM pg_catalog.pg_database d
  JOIN pg_catalog.pg_shseclabel ON objoid OPERATOR(pg_catalog.=) oid AND classoid OPERATOR(pg_catalog.=) d.tableoid
UNION ALL SELECT 'setting', who, '', '', datname, option_name, option_value, NULL
  FROM pg_catalog.pg_db_role_setting CROSS JOIN pg_catalog.pg_options_to_table(setconfig)
    LEFT JOIN roles r ON r.oid OPERATOR(pg_catalog.=) setrole
    LEFT JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) setdatabase`

// rightsServer reads and changes the rights of one side. Its session is in no particular database.
type rightsServer struct {
	*session
	major          int
	showsPasswords bool
	isSource       bool
	// unblocks are the statements that unblock connections, by database.
	unblocks map[string]facts
	// grantors and spellings are from the last reading. RESET needs a custom setting's name in its stored case.
	grantors  map[right][]string
	spellings rights
}

// attempt runs statements, and keeps the session if the server rejects them.
func (s *rightsServer) attempt(ctx context.Context, statements ...string) (*pgconn.PgError, error) {
	_, err := s.conn.Exec(ctx, strings.Join(statements, ";\n")).ReadAll()
	if rejection, is := errors.AsType[*pgconn.PgError](err); is && !s.conn.IsClosed() {
		return rejection, nil
	}
	return nil, s.fail(ctx, err)
}

// prepare finds out what the server has and shows, and reads the unblock statements of the given databases.
func (s *rightsServer) prepare(ctx context.Context, databases []*session) (err error) {
	s.unblocks = map[string]facts{}
	for _, d := range databases {
		s.unblocks[d.database], err = d.readUnblock(ctx)
		if err != nil {
			return err
		}
	}
	found, err := queryRow[struct {
		Version int
		MayRead bool
	}](ctx, s.session, `SELECT pg_catalog.current_setting('server_version_num')::pg_catalog.int4 AS version,
  pg_catalog.has_column_privilege('pg_catalog.pg_authid', 'rolpassword', 'SELECT') AS mayRead`)
	if s.major = found.Version / 10000; !found.MayRead {
		return err
	}
	// A vendor may refuse this despite the privilege.
	rejection, err := s.attempt(ctx, "SELECT rolname, rolpassword IS NULL FROM pg_catalog.pg_authid LIMIT 1")
	if rejection != nil && rejection.Code != stateNoPrivilege {
		return s.fail(ctx, rejection)
	}
	s.showsPasswords = rejection == nil
	return err
}

func (s *rightsServer) formatQuery() string {
	parameters, inherit, set, passwords := "", "u.rolinherit", "true", quote.Literal(hiddenPassword)+" FROM ordinary"
	if s.major >= 15 {
		parameters = "UNION ALL SELECT 'PARAMETER', parname, 10, paracl FROM pg_catalog.pg_parameter_acl"
	}
	if s.major >= 16 {
		inherit, set = "inherit_option", "set_option"
	}
	if s.showsPasswords {
		passwords = "rolpassword FROM pg_catalog.pg_authid"
	}
	return strings.NewReplacer("$parameters", parameters, "$inherit", inherit, "$set", set, "$passwords", passwords).
		Replace(selectRights)
}

// rightRow is a row of selectRights, or of a stored snapshot.
type rightRow struct {
	right
	Value    string   `json:",omitempty"`
	Grantors []string `json:",omitempty"`
}

// read returns the rights as they are without pgrun's block on connections.
func (s *rightsServer) read(ctx context.Context) (rights, error) {
	rows, err := queryRows[rightRow](ctx, s.session, s.formatQuery())
	all := rights{}
	s.grantors, s.spellings = map[right][]string{}, rights{}
	for _, row := range rows {
		r := row.right
		if r.Kind == kindSetting {
			r = settingRight(r.Role, r.Object, r.Name)
			s.spellings[r], row.Value = row.Name, formatSettingValue(r.Name, row.Value)
		}
		all[r], s.grantors[r] = row.Value, row.Grantors
	}
	for database, unblock := range s.unblocks {
		all.applyUnblock(database, unblock)
	}
	return all, err
}
