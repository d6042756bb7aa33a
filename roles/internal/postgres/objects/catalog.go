package objects

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/modules"
)

// liveCluster is the current state of the objects that the section names. It also lists other roles that can log in,
// and settings that change session defaults.
type liveCluster struct {
	Roles     map[string]*liveRole     `json:"roles"`
	Members   []liveMember             `json:"members"`
	Options   bool                     `json:"options"` // whether memberships have options (PostgreSQL 16)
	Databases map[string]*liveDatabase `json:"databases"`
	Settings  []liveSettings           `json:"settings"`
	Others    []otherRole              `json:"others"`
	More      int                      `json:"more"` // total number of other roles, including those in Others
	// Promises are settings of other roles and databases that can break a guarantee (see canBreakGuarantee). Each entry
	// holds one setting.
	Promises     []liveSettings `json:"promises"`
	MorePromises int            `json:"morepromises"` // their total number, including those in Promises
	// Barred are all databases that an import has barred. Settings and Promises leave them out.
	Barred []string `json:"barred"`
}

// liveMember is a role's membership in another role, from any grantor.
type liveMember struct {
	Group  string `json:"group"`
	Member string `json:"member"`
	// Partial is set if the member does not inherit the privileges, or cannot SET ROLE.
	Partial bool `json:"partial"`
	// Grantors lists who granted it; each grant must be revoked separately. PostgreSQL 15 has only one grant.
	Grantors []string `json:"grantors"`
}

// otherRole is a role that is not in the inventory.
type otherRole struct {
	Name  string `json:"name"`
	Super bool   `json:"super"`
}

// readLive reads everything in one query, because starting psql for each object would dominate the time of a run that
// changes nothing. It reads only the named objects, since a cluster may have thousands of roles and command output is
// limited.
const readLive = `WITH
role AS (SELECT pg_catalog.json_array_elements_text(:'roles'::pg_catalog.json) AS name),
base AS (SELECT pg_catalog.json_object_field_text(e, 'name') AS name, pg_catalog.json_object_field_text(e, 'encoding') AS encoding
  FROM pg_catalog.json_array_elements(:'databases'::pg_catalog.json) e),
barred AS (SELECT d.oid, datname FROM pg_catalog.pg_database d
  JOIN pg_catalog.pg_db_role_setting ON setdatabase OPERATOR(pg_catalog.=) d.oid AND setrole OPERATOR(pg_catalog.=) 0
  WHERE 'application_name=` + importer.BlockMark + `' OPERATOR(pg_catalog.=) ANY (setconfig)),
other AS (SELECT rolname, rolsuper FROM pg_catalog.pg_roles WHERE (rolcanlogin OR rolsuper)
  AND rolname OPERATOR(pg_catalog.<>) '` + importer.Forward + `'
  AND NOT EXISTS (SELECT FROM role WHERE name OPERATOR(pg_catalog.=) rolname)),
setting AS (SELECT r.rolname AS role, d.datname AS database, s.setconfig AS list,
    s.setrole OPERATOR(pg_catalog.=) 0 AND (s.setdatabase OPERATOR(pg_catalog.=) 0 OR EXISTS (SELECT FROM base WHERE name OPERATOR(pg_catalog.=) d.datname))
    OR EXISTS (SELECT FROM role WHERE name OPERATOR(pg_catalog.=) r.rolname) AS named
  FROM pg_catalog.pg_db_role_setting s LEFT JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) s.setrole
  LEFT JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) s.setdatabase
  WHERE NOT EXISTS (SELECT FROM barred WHERE barred.oid OPERATOR(pg_catalog.=) s.setdatabase)
    AND coalesce(r.rolname, '') OPERATOR(pg_catalog.<>) '` + importer.Forward + `'),
promise AS (SELECT role, database, pg_catalog.split_part(line, '=', 1) AS name FROM setting, pg_catalog.unnest(list) line WHERE NOT named
  AND pg_catalog.split_part(line, '=', 1) OPERATOR(pg_catalog.=) ANY ('{synchronous_commit,default_transaction_read_only}'::pg_catalog.text[])),
few AS (SELECT role, database, name FROM promise ORDER BY role, database, name LIMIT 20),
shown AS (SELECT rolname, rolsuper FROM other ORDER BY rolsuper DESC, rolname LIMIT 20)
SELECT pg_catalog.json_build_object(
'roles', (SELECT pg_catalog.json_object_agg(rolname, pg_catalog.json_build_object('name', rolname, 'login', rolcanlogin, 'superuser', rolsuper,
    'createdb', rolcreatedb, 'createrole', rolcreaterole, 'replication', rolreplication, 'bypassrls', rolbypassrls,
    'noinherit', NOT rolinherit, 'limit', rolconnlimit, 'password', coalesce(rolpassword, ''),
    'until', CASE WHEN pg_catalog.isfinite(rolvaliduntil) THEN extract(epoch FROM rolvaliduntil)::pg_catalog.int8 ELSE 0 END,
    'ended', coalesce(rolvaliduntil OPERATOR(pg_catalog.<) pg_catalog.now(), false),
    'sessions', (SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_activity s
      WHERE s.usesysid OPERATOR(pg_catalog.=) a.oid),
    'pooled', (SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_activity s
      WHERE s.usesysid OPERATOR(pg_catalog.=) a.oid AND s.state OPERATOR(pg_catalog.=) 'idle'
      AND s.application_name OPERATOR(pg_catalog.~) '(^| - )[][0-9a-f.:]+:[0-9]+$')))
  FROM pg_catalog.pg_authid a JOIN role ON role.name OPERATOR(pg_catalog.=) rolname),
'members', (SELECT pg_catalog.json_agg(m) FROM (SELECT g.rolname AS "group", u.rolname AS member,
    NOT (pg_catalog.bool_or(coalesce(o.inherits, true)) AND pg_catalog.bool_or(coalesce(o.sets, true))) AS partial,
    pg_catalog.json_agg(b.rolname) FILTER (WHERE o.inherits IS NOT NULL) AS grantors
  FROM pg_catalog.pg_auth_members m JOIN pg_catalog.pg_roles g ON g.oid OPERATOR(pg_catalog.=) m.roleid
  JOIN pg_catalog.pg_roles u ON u.oid OPERATOR(pg_catalog.=) m.member JOIN role ON role.name OPERATOR(pg_catalog.=) u.rolname
  LEFT JOIN pg_catalog.pg_roles b ON b.oid OPERATOR(pg_catalog.=) m.grantor
  CROSS JOIN LATERAL (SELECT pg_catalog.json_object_field_text(pg_catalog.row_to_json(m), 'inherit_option')::pg_catalog.bool AS inherits,
    pg_catalog.json_object_field_text(pg_catalog.row_to_json(m), 'set_option')::pg_catalog.bool AS sets) o
  GROUP BY g.rolname, u.rolname) m),
'options', pg_catalog.current_setting('server_version_num')::pg_catalog.int4 OPERATOR(pg_catalog.>=) 160000,
'databases', (SELECT pg_catalog.json_object_agg(datname, pg_catalog.json_build_object('owner', pg_catalog.pg_get_userbyid(datdba),
    'encoding', pg_catalog.pg_encoding_to_char(d.encoding),
    'same_encoding', d.encoding OPERATOR(pg_catalog.=) pg_catalog.pg_char_to_encoding(base.encoding::pg_catalog.name), 'locale', datcollate,
    'provider', pg_catalog.json_object_field_text('{"c": "libc", "i": "icu", "b": "builtin"}',
      datlocprovider::pg_catalog.text),
    'provider_locale', coalesce(pg_catalog.json_object_field_text(pg_catalog.row_to_json(d), 'datlocale'),
      pg_catalog.json_object_field_text(pg_catalog.row_to_json(d), 'daticulocale')),
    'rules', pg_catalog.json_object_field_text(pg_catalog.row_to_json(d), 'daticurules'),
    'tablespace', (SELECT spcname FROM pg_catalog.pg_tablespace t WHERE t.oid OPERATOR(pg_catalog.=) dattablespace),
    'limit', datconnlimit, 'closed', NOT datallowconn, 'barred', NOT pg_catalog.has_database_privilege(datdba, d.oid, 'CONNECT'),
    'sessions', (SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_activity s WHERE s.datid OPERATOR(pg_catalog.=) d.oid
      AND s.backend_type OPERATOR(pg_catalog.=) 'client backend')))
  FROM pg_catalog.pg_database d JOIN base ON base.name OPERATOR(pg_catalog.=) datname),
'settings', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('role', role, 'database', database, 'list', list)) FROM setting WHERE named),
'promises', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('role', role, 'database', database, 'list', pg_catalog.json_build_array(name))) FROM few),
'barred', (SELECT pg_catalog.json_agg(datname ORDER BY datname) FROM barred),
'morepromises', (SELECT pg_catalog.count(*) FROM promise),
'others', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('name', rolname, 'super', rolsuper)) FROM shown),
'more', (SELECT pg_catalog.count(*) FROM other));
`

// catalogCache holds the cluster's state for the steps. It is read on first use, and again after each change.
type catalogCache struct {
	Server
	values map[string]string
	live   *liveCluster
}

func (w *Wanted) newCatalogCache(s Server, own []Role) *catalogCache {
	roles, databases := []string{}, []map[string]string{}
	for _, role := range own {
		roles = append(roles, role.Name)
	}
	for _, role := range w.Roles {
		roles = append(append(roles, role.Name), role.MemberOf...)
	}
	for _, db := range w.Databases {
		databases = append(databases, map[string]string{"name": db.Name, "encoding": db.Encoding})
		roles = append(roles, db.referencedRoles()...)
		roles = append(roles, db.schemaOwners()...)
		if db.Owner != "" {
			roles = append(roles, db.Owner)
		}
	}
	slices.Sort(roles)
	return &catalogCache{Server: s, values: map[string]string{"roles": inJSON(slices.Compact(roles)),
		"databases": inJSON(databases)}}
}

// inJSON encodes a list for a script. It cannot fail, since the lists hold only names and numbers.
func inJSON(list any) string {
	text, _ := json.Marshal(list)
	return string(text)
}

// newStep returns a step that depends on the cluster's current state.
func (v *catalogCache) newStep(name string, find func(*liveCluster) (*modules.Change, error)) modules.Module {
	return modules.Func{Name: name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		live, err := v.readCluster(ctx, r)
		if err != nil {
			return nil, err
		}
		return find(live)
	}}
}

func (v *catalogCache) readCluster(ctx context.Context, r modules.Reader) (*liveCluster, error) {
	if v.live != nil {
		return v.live, nil
	}
	var live liveCluster
	if err := v.Query(ctx, r, "postgres", readLive, v.values, &live); err != nil {
		return nil, err
	}
	v.live = &live
	return v.live, nil
}

// scriptChange returns a change that runs a script and invalidates the cache.
func (v *catalogCache) scriptChange(d description, text string, values map[string]string) *modules.Change {
	run := sqlChange(v.Server, d, "postgres", text, values)
	apply := run.Apply
	run.Apply = func(ctx context.Context, h modules.Host) error {
		v.live = nil
		return apply(ctx, h)
	}
	return run
}
