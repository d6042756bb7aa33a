package pgbouncer

import (
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// digestBody returns a digest of the settings that do not reach a pooler's clients by themselves:
// those of roles and databases, and those of the server that count only when a session begins or
// that PgBouncer remembers. xmin shows a setting that was changed by hand and then put back.
const digestBody = `SELECT pg_catalog.encode(pg_catalog.sha256(pg_catalog.textsend(
    coalesce(pg_catalog.string_agg(line, ' ' ORDER BY line), ''))), 'hex') FROM (
  SELECT pg_catalog.concat_ws(' ', setdatabase, setrole, xmin, setconfig) AS line FROM pg_catalog.pg_db_role_setting
  UNION ALL
  SELECT pg_catalog.concat_ws(' ', s.name, (pg_catalog.array_agg(f.setting ORDER BY f.seqno DESC))[1])
  FROM pg_catalog.pg_file_settings f
  JOIN pg_catalog.pg_settings s ON pg_catalog.lower(s.name) OPERATOR(pg_catalog.=) pg_catalog.lower(f.name)
  WHERE s.context OPERATOR(pg_catalog.=) ANY ('{backend,superuser-backend}'::pg_catalog.text[])
    OR s.name OPERATOR(pg_catalog.=) ANY ('{application_name, client_encoding, DateStyle,
      default_transaction_read_only, IntervalStyle, local_preload_libraries, scram_iterations, search_path,
      session_preload_libraries, standard_conforming_strings, TimeZone}'::pg_catalog.text[])
  GROUP BY s.name) lines`

// settings is the function by which pgrun finds out, on a pooler's host, that the pooler has to
// reconnect. Only a superuser can read the server's files.
func settings() runner.Object {
	return runner.Object{
		Name: "function " + Name + ".settings",
		Is: `SELECT pg_catalog.to_json(EXISTS (SELECT FROM pg_catalog.pg_proc p
  WHERE p.oid OPERATOR(pg_catalog.=) pg_catalog.to_regprocedure('pgbouncer.settings()')::pg_catalog.oid AND p.prosecdef
    AND pg_catalog.pg_get_userbyid(p.proowner) OPERATOR(pg_catalog.=) 'postgres'
    AND pg_catalog.array_to_string(p.proconfig, ',') OPERATOR(pg_catalog.=) '` + modules.SafeSearchPath + `'
    AND pg_catalog.array_to_string(p.proacl, ',') OPERATOR(pg_catalog.=) 'postgres=X/postgres,pgbouncer=X/postgres'
    AND p.prosrc OPERATOR(pg_catalog.=) $body$` + digestBody + `$body$));
`,
		// The schema comes with the function login.
		Make: `BEGIN;
DROP FUNCTION IF EXISTS pgbouncer.settings();
CREATE FUNCTION pgbouncer.settings() RETURNS pg_catalog.text LANGUAGE sql SECURITY DEFINER
  SET search_path = pg_catalog AS $body$` + digestBody + `$body$;
REVOKE ALL ON FUNCTION pgbouncer.settings() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgbouncer.settings() TO pgbouncer;
COMMIT;
`,
	}
}
