package census

import "github.com/pgrun/pgrun/roles/internal/pgtext"

// For the same content, these queries return the same output in every major version. Each result has a key 'census',
// whose value names the query.

// countedSettings selects the rows of pg_settings that a census includes.
const countedSettings = `name OPERATOR(pg_catalog.=) ANY ('{search_path, TimeZone, DateStyle, IntervalStyle,
  default_text_search_config, lc_monetary, lc_numeric, lc_time, standard_conforming_strings, bytea_output, array_nulls,
  default_transaction_isolation, extra_float_digits, transform_null_equals, timezone_abbreviations, wal_level,
  shared_preload_libraries, dynamic_library_path}'::pg_catalog.text[])`

// sessionOverrides selects the rows of pg_settings whose value is not the server-wide one.
const sessionOverrides = `source OPERATOR(pg_catalog.=) ANY ('{client, session, user, database, database user,
  global}'::pg_catalog.text[])`

// readCluster converts nothing: the shared catalogs have no encoding, and only its bytes connect to a database.
const readCluster = pgtext.Raw + `WITH setting AS (
  SELECT s.setrole, s.setdatabase, ` + maskSetting + ` AS text
  FROM pg_catalog.pg_db_role_setting s, pg_catalog.unnest(s.setconfig) c
), membership AS (
  SELECT m.member, pg_catalog.format('%s (%s)', pg_catalog.pg_get_userbyid(m.roleid), pg_catalog.concat_ws(', ',
    CASE WHEN pg_catalog.bool_or(m.admin_option) THEN 'ADMIN' END,
    CASE WHEN pg_catalog.bool_or(coalesce(pg_catalog.json_extract_path_text(pg_catalog.to_json(m),
      'inherit_option')::pg_catalog.bool, r.rolinherit)) THEN 'INHERIT' ELSE 'NOINHERIT' END,
    CASE WHEN pg_catalog.bool_or(coalesce(pg_catalog.json_extract_path_text(pg_catalog.to_json(m),
      'set_option')::pg_catalog.bool, true)) THEN 'SET' END)) AS text
  FROM pg_catalog.pg_auth_members m JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) m.member
  GROUP BY m.member, m.roleid
), held AS (
  SELECT member, pg_catalog.array_agg(text) AS list FROM membership GROUP BY member
)
SELECT pg_catalog.json_build_object('census', 'cluster',
'major', pg_catalog.current_setting('server_version_num')::pg_catalog.int4 OPERATOR(pg_catalog./) 10000,
'databases', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('name', datname,
    'owner', pg_catalog.pg_get_userbyid(datdba), 'allows_connections', datallowconn, 'connection_limit', datconnlimit,
    'locale', pg_catalog.concat_ws(' ', pg_catalog.pg_encoding_to_char(encoding), datcollate, datctype),
    'privileges', coalesce(datacl, pg_catalog.acldefault('d', datdba))::pg_catalog.text[],
    'settings', ARRAY(SELECT text FROM setting
      WHERE setdatabase OPERATOR(pg_catalog.=) d.oid AND setrole OPERATOR(pg_catalog.=) 0)) ORDER BY datname)
  FROM pg_catalog.pg_database d WHERE datname OPERATOR(pg_catalog.<>) 'template0'),
'roles', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('name', rolname,
    'attributes', pg_catalog.array_remove(ARRAY[CASE WHEN rolcanlogin THEN 'LOGIN' END,
      CASE WHEN rolsuper THEN 'SUPERUSER' END, CASE WHEN NOT rolinherit THEN 'NOINHERIT' END,
      CASE WHEN rolcreaterole THEN 'CREATEROLE' END, CASE WHEN rolcreatedb THEN 'CREATEDB' END,
      CASE WHEN rolreplication THEN 'REPLICATION' END, CASE WHEN rolbypassrls THEN 'BYPASSRLS' END,
      CASE WHEN rolconnlimit OPERATOR(pg_catalog.>=) 0 THEN pg_catalog.concat('CONNECTION LIMIT ', rolconnlimit) END,
      'VALID UNTIL ' OPERATOR(pg_catalog.||) pg_catalog.to_json(rolvaliduntil AT TIME ZONE 'UTC')::pg_catalog.text],
      NULL),
    'member_of', held.list,
    'settings', ARRAY(SELECT pg_catalog.concat(text, ' in ' OPERATOR(pg_catalog.||) datname::pg_catalog.text)
      FROM setting LEFT JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) setdatabase
      WHERE setrole OPERATOR(pg_catalog.=) r.oid)) ORDER BY rolname)
  FROM pg_catalog.pg_roles r LEFT JOIN held ON held.member OPERATOR(pg_catalog.=) r.oid
  WHERE rolname OPERATOR(pg_catalog.!~) '^pg_'),
'slots', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('name', slot_name, 'database', database,
    'plugin', plugin, 'active', active) ORDER BY slot_name)
  FROM pg_catalog.pg_replication_slots WHERE confirmed_flush_lsn IS NOT NULL AND NOT temporary
    AND wal_status OPERATOR(pg_catalog.<>) 'lost'),
'prepared', ` + SelectPrepared + `,
'tablespaces', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('name', spcname,
    'owner', pg_catalog.pg_get_userbyid(spcowner)) ORDER BY spcname)
  FROM pg_catalog.pg_tablespace WHERE oid OPERATOR(pg_catalog.>=) 16384),
'settings', (SELECT pg_catalog.json_object_agg(name, reset_val) FROM pg_catalog.pg_settings
  WHERE ` + countedSettings + ` AND NOT ` + sessionOverrides + `));
`

const readRestricted = pgtext.Raw + `SELECT pg_catalog.json_build_object('census', 'restricted',
'layouts', ` + readLayouts + `,
'passwords', (SELECT pg_catalog.json_object_agg(rolname, CASE WHEN rolpassword IS NULL THEN 'none'
  WHEN pg_catalog.starts_with(rolpassword, 'md5') THEN 'md5' ELSE 'scram-sha-256' END) FROM pg_catalog.pg_authid),
'positions', (SELECT pg_catalog.json_object_agg(external_id, remote_lsn) FROM pg_catalog.pg_replication_origin_status
  WHERE external_id IS NOT NULL),
'settings', (SELECT pg_catalog.json_object_agg(name, coalesce((SELECT f.setting FROM pg_catalog.pg_file_settings f
    WHERE pg_catalog.lower(f.name) OPERATOR(pg_catalog.=) pg_catalog.lower(s.name) ORDER BY seqno DESC LIMIT 1),
    boot_val))
  FROM pg_catalog.pg_settings s WHERE ` + countedSettings + ` AND ` + sessionOverrides + `));
`

// readContent reads no user tables: planning such a query could run the table owner's functions as the superuser.
const readContent = pgtext.RawIfSQLASCII + `SELECT pg_catalog.json_build_object('census', 'content',
'extensions', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('name', extname, 'version', extversion)
  ORDER BY extname) FROM pg_catalog.pg_extension),
'libraries', ARRAY(SELECT DISTINCT probin FROM pg_catalog.pg_proc
  WHERE oid OPERATOR(pg_catalog.>=) 16384 AND prolang OPERATOR(pg_catalog.=) 13 AND probin IS NOT NULL ORDER BY 1),
'dictionaries', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('name', d.oid::pg_catalog.regdictionary,
    'template', tmplname, 'options', dictinitoption) ORDER BY dictname)
  FROM pg_catalog.pg_ts_dict d JOIN pg_catalog.pg_ts_template t ON t.oid OPERATOR(pg_catalog.=) dicttemplate
  WHERE d.oid OPERATOR(pg_catalog.>=) 16384),
'subscriptions', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('name', subname,
    'origin', pg_catalog.concat('pg_', s.oid), 'enabled', subenabled, 'slot', subslotname,
    'publications', subpublications,
    'tables', ARRAY(SELECT srrelid::pg_catalog.regclass FROM pg_catalog.pg_subscription_rel
      WHERE srsubid OPERATOR(pg_catalog.=) s.oid),
    'syncing', ARRAY(SELECT srrelid::pg_catalog.regclass FROM pg_catalog.pg_subscription_rel
      WHERE srsubid OPERATOR(pg_catalog.=) s.oid AND srsubstate OPERATOR(pg_catalog.<>) 'r')) ORDER BY subname)
  FROM pg_catalog.pg_subscription s JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) subdbid
  WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()),
'publications', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('name', pubname, 'all_tables', puballtables,
    'tables', ARRAY(SELECT prrelid::pg_catalog.regclass FROM pg_catalog.pg_publication_rel
      WHERE prpubid OPERATOR(pg_catalog.=) p.oid)) ORDER BY pubname) FROM pg_catalog.pg_publication p),
'unlogged', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('name', c.oid::pg_catalog.regclass,
    'has_data', CASE WHEN pg_catalog.pg_is_in_recovery() THEN false
      WHEN relkind OPERATOR(pg_catalog.=) 'r' THEN pg_catalog.pg_relation_size(c.oid) OPERATOR(pg_catalog.>) 0
      WHEN pg_catalog.has_sequence_privilege(c.oid, 'SELECT') THEN pg_catalog.pg_sequence_last_value(c.oid) IS NOT NULL
      ELSE true END) ORDER BY relname)
  FROM pg_catalog.pg_class c WHERE relpersistence OPERATOR(pg_catalog.=) 'u' AND (relkind OPERATOR(pg_catalog.=) 'r'
    OR relkind OPERATOR(pg_catalog.=) 'S' AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend
      JOIN pg_catalog.pg_class o ON o.oid OPERATOR(pg_catalog.=) refobjid
      WHERE classid OPERATOR(pg_catalog.=) c.tableoid AND objid OPERATOR(pg_catalog.=) c.oid
        AND refclassid OPERATOR(pg_catalog.=) c.tableoid AND o.relpersistence OPERATOR(pg_catalog.=) 'u'))));
`
