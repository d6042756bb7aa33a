package majorupgrade

import (
	"context"
	"fmt"
	"strconv"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/batch"
	"github.com/pgrun/pgrun/roles/postgres"
)

// undumped is what the shared catalogs hold but pg_dumpall omits, so that pg_upgrade would drop it: the settings for
// all roles, and changes to predefined roles and built-in tablespaces.
type undumped []struct {
	What      string
	Statement string // makes it again; may contain a secret
	Removal   string // removes it from the old server; "" if there is no such statement
}

// ALTER ROLE lets the new version judge each setting, but would quote a list such as search_path as one element. So the
// last statement stores the settings as they were.
const readUndumpedSQL = `WITH everyone AS (
  SELECT setconfig FROM pg_catalog.pg_db_role_setting
  WHERE setrole OPERATOR(pg_catalog.=) 0 AND setdatabase OPERATOR(pg_catalog.=) 0
), space AS (
  SELECT spcname, spcowner, spcoptions, spcacl, pg_catalog.concat('the tablespace ', spcname) AS label
  FROM pg_catalog.pg_tablespace WHERE oid OPERATOR(pg_catalog.<) 16384
), note(classoid, objoid, command, content) AS (
  SELECT classoid, objoid, 'COMMENT', description FROM pg_catalog.pg_shdescription
  UNION ALL SELECT classoid, objoid, pg_catalog.format('SECURITY LABEL FOR %I', provider), label
  FROM pg_catalog.pg_shseclabel
), item(rank, what, statement, removal) AS (
  SELECT 1, pg_catalog.format('the membership of %s in %s', member::pg_catalog.regrole, roleid::pg_catalog.regrole),
    pg_catalog.format('GRANT %s TO %s%s', roleid::pg_catalog.regrole, member::pg_catalog.regrole,
      CASE WHEN inherits IS NOT NULL THEN pg_catalog.format(' WITH ADMIN %s, INHERIT %s, SET %s',
        admin_option::pg_catalog.text, inherits, pg_catalog.json_extract_path_text(pg_catalog.to_json(m), 'set_option'))
      WHEN admin_option THEN ' WITH ADMIN OPTION' END),
    pg_catalog.format('REVOKE %s FROM %s', roleid::pg_catalog.regrole, member::pg_catalog.regrole)
  FROM pg_catalog.pg_auth_members m,
    pg_catalog.json_extract_path_text(pg_catalog.to_json(m), 'inherit_option') inherits
  WHERE roleid OPERATOR(pg_catalog.<>) 10 AND member OPERATOR(pg_catalog.<>) 10
    AND GREATEST(roleid, member) OPERATOR(pg_catalog.<) 16384
  UNION ALL SELECT 1, pg_catalog.concat('the revoked membership of pg_monitor in ', role),
    pg_catalog.format('REVOKE %s FROM pg_monitor', role), NULL
  FROM pg_catalog.unnest('{pg_read_all_settings,pg_read_all_stats,pg_stat_scan_tables}'::pg_catalog.regrole[]) role
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_auth_members WHERE roleid OPERATOR(pg_catalog.=) role
    AND member OPERATOR(pg_catalog.=) 'pg_monitor'::pg_catalog.regrole)
  UNION ALL SELECT 2, pg_catalog.concat('the owner of ', label),
    pg_catalog.format('ALTER TABLESPACE %I OWNER TO %s', spcname, spcowner::pg_catalog.regrole), NULL
  FROM space WHERE spcowner OPERATOR(pg_catalog.<>) 10
  UNION ALL SELECT 3, pg_catalog.concat('the option ', option_name, ' of ', label),
    pg_catalog.format('ALTER TABLESPACE %I SET (%I = %L)', spcname, option_name, option_value),
    pg_catalog.format('ALTER TABLESPACE %I RESET (%I)', spcname, option_name)
  FROM space, pg_catalog.pg_options_to_table(spcoptions)
  UNION ALL SELECT 3, pg_catalog.concat('a privilege on ', label),
    pg_catalog.format('GRANT CREATE ON TABLESPACE %I TO %s%s', spcname,
      CASE WHEN grantee OPERATOR(pg_catalog.=) 0 THEN 'PUBLIC' ELSE grantee::pg_catalog.regrole::pg_catalog.text END,
      CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END), NULL
  FROM space, pg_catalog.aclexplode(spcacl)
  UNION ALL SELECT 3, pg_catalog.format('a comment or label on the %s %s', type, identity),
    pg_catalog.format('%s ON %s %s IS %L', command, type, identity, content),
    pg_catalog.format('%s ON %s %s IS NULL', command, type, identity)
  FROM note, pg_catalog.pg_identify_object(classoid, objoid, 0)
  WHERE objoid OPERATOR(pg_catalog.<) 16384 AND objoid OPERATOR(pg_catalog.<>) 10
    AND type OPERATOR(pg_catalog.<>) 'database'
  UNION ALL SELECT 4, pg_catalog.concat('the setting ', option_name, ' for all roles'),
    pg_catalog.format('ALTER ROLE ALL SET %I TO %L', option_name, option_value),
    pg_catalog.format('ALTER ROLE ALL RESET %I', option_name)
  FROM everyone, pg_catalog.pg_options_to_table(setconfig)
  UNION ALL SELECT 5, 'the settings for all roles', pg_catalog.format('UPDATE pg_catalog.pg_db_role_setting
    SET setconfig = %L WHERE setrole OPERATOR(pg_catalog.=) 0 AND setdatabase OPERATOR(pg_catalog.=) 0', setconfig),
    NULL FROM everyone
)
SELECT coalesce(pg_catalog.json_agg(item ORDER BY rank), '[]') FROM item;
`

func readUndumped(ctx context.Context, r modules.Reader, server postgres.Server) (undumped, error) {
	u, err := batch.Query[undumped](ctx, r, batch.Database{Server: server, Name: "postgres"}, readUndumpedSQL, nil)
	if err != nil {
		return nil, fmt.Errorf("cannot read what pg_dumpall omits: %w", err)
	}
	return u, nil
}

// restoreTo makes the changes again on a temporary server of the new version. Its error names all that were rejected.
func (u undumped) restoreTo(ctx context.Context, h modules.Host, server postgres.Server) error {
	b := batch.Batch{Values: map[string]string{}}
	for i, item := range u {
		name := "statement" + strconv.Itoa(i)
		b.Steps, b.Values[name] = append(b.Steps, batch.Generate(":'"+name+"'")), item.Statement
	}
	failures, err := b.Run(ctx, h, batch.Database{Server: server, Name: "postgres"})
	if err != nil {
		return fmt.Errorf("cannot restore what pg_dumpall omits: %w", err)
	}
	var rejected []advice.Text
	for _, f := range failures {
		text := advice.Format("PostgreSQL %d rejects %s (%s)", server.Major, u[f.Step].What, f.Message)
		if removal := u[f.Step].Removal; removal != "" {
			text = text.Add(advice.Format(": run `%s` on the primary", removal))
		}
		rejected = append(rejected, text)
	}
	if len(rejected) > 0 {
		return advice.Errorf("%s", advice.Join(rejected, "; "))
	}
	return nil
}
