-- Written by pgrun. Each row has a metric, a schema, a relation and a value, between tabs. The names are in
-- hexadecimal, since they can have any bytes. The command that runs this query makes labels of them.
WITH sequence AS (
    SELECT schemaname AS schema, sequencename AS name,
      last_value::pg_catalog.float8 OPERATOR(pg_catalog./) max_value::pg_catalog.float8 AS value
    FROM pg_catalog.pg_sequences WHERE last_value IS NOT NULL AND NOT cycle AND increment_by OPERATOR(pg_catalog.>) 0
      AND max_value OPERATOR(pg_catalog.>) 0 -- one below zero has no such ratio
    ORDER BY 3 DESC LIMIT 10),
  dead AS (
    SELECT schemaname AS schema, relname AS name, n_dead_tup::pg_catalog.float8 AS value
    FROM pg_catalog.pg_stat_user_tables WHERE n_dead_tup OPERATOR(pg_catalog.>) 1000 ORDER BY 3 DESC LIMIT 10),
  -- Bloat is estimated from the statistics of ANALYZE, without reading the relations.
  big AS (
    SELECT c.oid, c.relnamespace, c.relname, c.relpages, c.reltuples, i.indrelid, i.indkey,
      coalesce((SELECT option_value::pg_catalog.float8 FROM pg_catalog.pg_options_to_table(c.reloptions) WHERE option_name OPERATOR(pg_catalog.=) 'fillfactor'),
        CASE WHEN i.indrelid IS NULL THEN 100 ELSE 90 END) AS fillfactor
    FROM pg_catalog.pg_class c JOIN pg_catalog.pg_am m ON m.oid OPERATOR(pg_catalog.=) c.relam LEFT JOIN pg_catalog.pg_index i ON i.indexrelid OPERATOR(pg_catalog.=) c.oid
    WHERE m.amname OPERATOR(pg_catalog.=) ANY ('{heap,btree}') AND c.relkind OPERATOR(pg_catalog.<>) 't' AND c.reltuples OPERATOR(pg_catalog.>) 0
      AND c.relpages OPERATOR(pg_catalog.>) 1000
    ORDER BY c.relpages DESC LIMIT 100),
  width AS (
    SELECT b.oid, pg_catalog.sum((1 OPERATOR(pg_catalog.-) s.stanullfrac) OPERATOR(pg_catalog.*) s.stawidth) AS bytes
    FROM big b JOIN pg_catalog.pg_attribute a ON a.attrelid OPERATOR(pg_catalog.=) b.oid AND a.attnum OPERATOR(pg_catalog.>) 0 AND NOT a.attisdropped
    CROSS JOIN LATERAL (SELECT coalesce(b.indkey[a.attnum OPERATOR(pg_catalog.-) 1], 0) AS of_table) k
    LEFT JOIN pg_catalog.pg_statistic s ON NOT s.stainherit
      AND s.starelid OPERATOR(pg_catalog.=) CASE WHEN k.of_table OPERATOR(pg_catalog.=) 0 THEN b.oid ELSE b.indrelid END
      AND s.staattnum OPERATOR(pg_catalog.=) CASE WHEN k.of_table OPERATOR(pg_catalog.=) 0 THEN a.attnum ELSE k.of_table END
    GROUP BY b.oid HAVING pg_catalog.count(*) OPERATOR(pg_catalog.=) pg_catalog.count(s.starelid)),
  bloat AS (
    SELECT n.nspname AS schema, b.relname AS name,
      8192 OPERATOR(pg_catalog.*) (b.relpages OPERATOR(pg_catalog.-) pg_catalog.ceil(b.reltuples OPERATOR(pg_catalog.*)
        (4 OPERATOR(pg_catalog.+) 8 OPERATOR(pg_catalog.*) pg_catalog.ceil((w.bytes OPERATOR(pg_catalog.+) CASE WHEN b.indrelid IS NULL THEN 24 ELSE 8 END) OPERATOR(pg_catalog./) 8))
        OPERATOR(pg_catalog./) (81.5 OPERATOR(pg_catalog.*) b.fillfactor))) AS value
    FROM big b JOIN width w ON w.oid OPERATOR(pg_catalog.=) b.oid JOIN pg_catalog.pg_namespace n ON n.oid OPERATOR(pg_catalog.=) b.relnamespace
    ORDER BY 3 DESC LIMIT 10)
SELECT pg_catalog.concat_ws(E'\t', metric, pg_catalog.encode(pg_catalog.convert_to(schema, encoding), 'hex'),
  pg_catalog.encode(pg_catalog.convert_to(name, encoding), 'hex'), value)
FROM (SELECT 'pgrun_sequence_used_ratio' AS metric, * FROM sequence UNION ALL SELECT 'pgrun_dead_rows', * FROM dead
  UNION ALL SELECT 'pgrun_bloat_bytes', * FROM bloat WHERE value OPERATOR(pg_catalog.>) 0) AS all_of_them,
  (SELECT CASE WHEN pg_catalog.getdatabaseencoding() OPERATOR(pg_catalog.=) 'SQL_ASCII' THEN 'SQL_ASCII'
    ELSE 'UTF8' END::pg_catalog.name AS encoding) AS wanted;
