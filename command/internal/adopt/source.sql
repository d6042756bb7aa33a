-- The categories of settings are translated.
SELECT pg_catalog.set_config('lc_messages', 'C', true) WHERE pg_catalog.current_setting('is_superuser')::pg_catalog.bool;
WITH overrides AS MATERIALIZED (
  SELECT setdatabase, pg_catalog.lower(pg_catalog.split_part(line, '=', 1)) AS key
  FROM pg_catalog.pg_db_role_setting LEFT JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) setdatabase,
    pg_catalog.unnest(setconfig) line
  WHERE (datname IS NULL OR datname OPERATOR(pg_catalog.=) pg_catalog.current_database())
    AND (setrole OPERATOR(pg_catalog.=) 0 OR pg_catalog.pg_get_userbyid(setrole) OPERATOR(pg_catalog.=) session_user))
SELECT pg_catalog.json_build_object(
'Settings', (SELECT pg_catalog.json_agg(s ORDER BY name) FROM (
  SELECT pg_catalog.lower(coalesce(r.name, f.name)) AS name, r.category, r.vartype AS type,
    f.name IS NOT NULL OR pinned OR r.source OPERATOR(pg_catalog.=) ANY ('{command line,configuration file}') AS set,
    CASE WHEN pinned AND (f.name IS NULL OR r.name OPERATOR(pg_catalog.=) 'search_path')
        THEN pg_catalog.concat(r.reset_val, r.unit)
      WHEN f.name IS NOT NULL THEN f.setting
      WHEN scope IS NOT NULL THEN r.boot_val ELSE pg_catalog.current_setting(r.name) END AS value,
    CASE WHEN f.name IS NULL THEN scope END AS hiddenby, r.setting AS running
  FROM pg_catalog.pg_settings r FULL JOIN (SELECT * FROM pg_catalog.pg_file_settings WHERE applied) f
    ON pg_catalog.lower(r.name) OPERATOR(pg_catalog.=) pg_catalog.lower(f.name),
    -- ALTER ROLE and ALTER DATABASE hide the server's value. The column source does not show that for what we have set.
    LATERAL (SELECT pg_catalog.max(CASE WHEN setdatabase OPERATOR(pg_catalog.=) 0 THEN 'role' ELSE 'database' END) scope
      FROM overrides WHERE key OPERATOR(pg_catalog.=) pg_catalog.lower(r.name)) o,
    -- Otherwise, what this session has set began with the server's value.
    LATERAL (SELECT scope IS NULL AND r.source OPERATOR(pg_catalog.=) 'session'
      AND r.reset_val OPERATOR(pg_catalog.<>) r.boot_val AS pinned) p) s),
'Roles', (SELECT pg_catalog.json_agg(r ORDER BY name) FROM (
  SELECT rolname AS name, NOT rolcanlogin AS nologin, rolsuper AS superuser, rolcreatedb AS createdb,
    rolcreaterole AS createrole, rolreplication AS replication, rolbypassrls AS bypassrls, rolconnlimit AS limit,
    NOT rolinherit AS noinherit,
    pg_catalog.starts_with(rolpassword, 'md5') AS md5, rolpassword IS NULL AS nopassword,
    ARRAY(WITH RECURSIVE g AS (SELECT a.oid UNION SELECT roleid FROM pg_catalog.pg_auth_members, g
      WHERE member OPERATOR(pg_catalog.=) g.oid) SELECT pg_catalog.pg_get_userbyid(oid) FROM g) AS groups,
    -- member_of would widen a membership that lacks INHERIT or SET.
    ARRAY(SELECT DISTINCT pg_catalog.pg_get_userbyid(roleid) FROM pg_catalog.pg_auth_members m
      WHERE member OPERATOR(pg_catalog.=) a.oid
        AND NOT pg_catalog.to_jsonb(m) OPERATOR(pg_catalog.@>) '{"inherit_option": false}'
        AND NOT pg_catalog.to_jsonb(m) OPERATOR(pg_catalog.@>) '{"set_option": false}' ORDER BY 1) AS memberof
  FROM pg_catalog.pg_authid a) r),
'Databases', (SELECT pg_catalog.json_agg(d ORDER BY name) FROM (
  SELECT datname AS name, pg_catalog.pg_get_userbyid(datdba) AS owner, datcollate AS locale, datctype AS ctype,
    pg_catalog.pg_encoding_to_char(encoding) AS encoding, nullif(spcname, 'pg_default') AS tablespace,
    NOT datallowconn OR datconnlimit OPERATOR(pg_catalog.=) -2
      OR NOT pg_catalog.has_database_privilege(b.oid, 'CONNECT') AS closed, datistemplate AS template,
    -- The columns differ between versions.
    j OPERATOR(pg_catalog.->>) 'datlocprovider' AS provider,
    coalesce(j OPERATOR(pg_catalog.->>) 'datlocale', j OPERATOR(pg_catalog.->>) 'daticulocale') AS providerlocale,
    j OPERATOR(pg_catalog.->>) 'daticurules' AS icurules
  FROM pg_catalog.pg_database b JOIN pg_catalog.pg_tablespace t ON t.oid OPERATOR(pg_catalog.=) dattablespace,
    pg_catalog.to_jsonb(b) j) d),
'Tablespaces', (SELECT pg_catalog.json_agg(t ORDER BY name) FROM (
  SELECT spcname AS name, pg_catalog.pg_tablespace_location(oid) AS location,
    pg_catalog.pg_get_userbyid(spcowner) AS owner
  FROM pg_catalog.pg_tablespace WHERE NOT pg_catalog.starts_with(spcname, 'pg_')) t),
-- A rule's options may be secret.
'Rules', (SELECT pg_catalog.json_agg(r) FROM (
  SELECT line_number AS line, type, database AS databases, user_name AS users, address, netmask, auth_method AS method,
    EXISTS (SELECT FROM pg_catalog.unnest(options) o WHERE pg_catalog.starts_with(o, 'clientcert=')) AS clientcert
  FROM pg_catalog.pg_hba_file_rules WHERE error IS NULL) r),
-- Subscriptions make the slots pg_... for the first copy of a table.
'Slots', (SELECT pg_catalog.json_agg(s ORDER BY name) FROM (
  SELECT slot_name AS name, database, plugin FROM pg_catalog.pg_replication_slots
  WHERE plugin IS NOT NULL AND NOT temporary AND slot_name OPERATOR(pg_catalog.!~) '^pg_[0-9]+_sync_') s),
'Subscriptions', ARRAY(SELECT subname FROM pg_catalog.pg_subscription WHERE subenabled),
'UsedSlots', (SELECT pg_catalog.count(*) FROM pg_catalog.pg_replication_slots),
'UsedSenders', (SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_replication),
'Build', pg_catalog.version());
