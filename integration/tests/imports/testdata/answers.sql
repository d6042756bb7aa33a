-- Runs the same statements as each role, and prints each answer or SQLSTATE. It changes nothing.
BEGIN;
SET LOCAL quote_all_identifiers = on;
SET LOCAL search_path = public;
SET LOCAL timezone = 'UTC';

CREATE FUNCTION pg_temp.ask(who name, statement text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    answer text;
BEGIN
    EXECUTE format('SET LOCAL SESSION AUTHORIZATION %I', who);
    IF statement ~ '^SELECT' THEN
        EXECUTE statement INTO answer;
    ELSE
        EXECUTE statement;
        GET DIAGNOSTICS answer = ROW_COUNT;
    END IF;
    RAISE SQLSTATE 'UNDO0';
EXCEPTION
    WHEN SQLSTATE 'UNDO0' THEN RETURN answer;
    WHEN OTHERS THEN RETURN 'error ' || SQLSTATE;
END $$;

WITH roles AS (
    SELECT rolname FROM pg_roles
    WHERE NOT rolsuper AND rolname !~ '^(pg_|pgrun|(pgbouncer|replicator|rewind_user|rdsrepladmin)$)'
), of_extensions AS (
    SELECT objid FROM pg_depend WHERE deptype = 'e'
), schemas AS (
    SELECT oid FROM pg_namespace WHERE nspname !~ '^(pg_|pgrun|pgbouncer|information_schema)'
    EXCEPT TABLE of_extensions
), relations AS (
    SELECT oid::regclass AS name, relkind,
        -- Clients and jobs keep changing these rows, and nothing serves the foreign table.
        (relkind <> 'f' AND relnamespace::regnamespace::text <> '"live"'
            AND relname !~ '^(orders|visits|pinned|by_psql|by_pgx)')::text AS is_steady,
        ARRAY(SELECT quote_ident(attname) FROM pg_attribute
            WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY attnum) AS columns
    FROM pg_class c WHERE relnamespace IN (TABLE schemas) AND oid NOT IN (TABLE of_extensions)
), statements(statement) AS (
    SELECT format(form, name, is_steady, columns[cardinality(columns)], array_to_string(columns, ', '))
    FROM relations JOIN (VALUES
        ('rpvmf', 'SELECT (count(*), sum(hashtext(t::text)))::text FROM %s t WHERE %s'),
        ('S', 'SELECT (last_value, is_called)::text FROM %s WHERE %s'),
        ('rpv', 'INSERT INTO %1$s (%4$s) OVERRIDING SYSTEM VALUE SELECT %4$s FROM %1$s t '
            'WHERE %2$s ORDER BY hashtext(t::text) LIMIT 1'),
        ('rpv', 'UPDATE %1$s SET %3$s = %3$s WHERE %2$s'),
        ('rpv', 'DELETE FROM %s WHERE %s'),
        ('rpvmfS', 'ALTER TABLE %s RENAME TO renamed')) forms(kinds, form) ON strpos(kinds, relkind::text) > 0
    UNION ALL SELECT format('SELECT %s', oid::regprocedure) FROM pg_proc
    WHERE pronargs = 0 AND pronamespace IN (TABLE schemas) AND oid NOT IN (TABLE of_extensions)
    UNION ALL SELECT format('SELECT md5(lo_get(%s))', oid) FROM pg_largeobject_metadata
    UNION ALL SELECT format('CREATE TABLE %s.created ()', oid::regnamespace) FROM schemas
    UNION ALL SELECT format('SET LOCAL ROLE %I', rolname) FROM roles
    UNION ALL VALUES ('CREATE SCHEMA created'), ('CREATE TEMP TABLE created ()'), ('CREATE TABLE public.forbidden ()'),
        ('SELECT count(*) > 0 FROM pg_authid')
)
SELECT format('%s: %s: %s', rolname, left(replace(statement, '"', ''), 120), pg_temp.ask(rolname, statement))
FROM roles, statements;
ROLLBACK;
