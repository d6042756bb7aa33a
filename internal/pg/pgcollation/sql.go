package pgcollation

import "time"

// Scope says which collations count as stale: those whose recorded version is not the server's, and all of the
// libraries in Changed. The catalogs alone can miss a change: pg_upgrade forgets the versions of predefined collations,
// PostgreSQL 14 records none for a database, and a running server reports the glibc that it started with.
type Scope struct {
	Major   int
	Changed Providers
}

// OID 100 is the database's default collation, which has no rows in pg_depend. C and C.UTF-8 have no version.
const (
	selectDefault = `SELECT 100, 'default', datlocprovider, datcollversion,
    pg_catalog.pg_database_collation_actual_version(oid)
  FROM pg_catalog.pg_database WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()`
	selectDefaultOf14 = `SELECT 100, 'default', 'c', 'unknown', 'unknown' FROM pg_catalog.pg_database
  WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()
    AND datcollate OPERATOR(pg_catalog.!~*) '^(C|POSIX)([.]|$)'`
)

// selectUsed also finds a pinned collation, such as "unicode", on which no dependency is recorded.
const selectUsed = `SELECT refobjid FROM pg_catalog.pg_depend
    WHERE refclassid OPERATOR(pg_catalog.=) 'pg_catalog.pg_collation'::pg_catalog.regclass
    UNION SELECT pg_catalog.unnest(indcollation::pg_catalog.oid[]) FROM pg_catalog.pg_index`

// withAffected selects the stale collations in use, and the indexes that depend on them. musl records no version.
func (s Scope) withAffected() string {
	ofDatabase := selectDefault
	if s.Major < 15 {
		ofDatabase = selectDefaultOf14
	}
	return `WITH used AS (
  SELECT oid, collname, collprovider, collversion FROM pg_catalog.pg_collation
  WHERE oid OPERATOR(pg_catalog.<>) 100 AND oid OPERATOR(pg_catalog.=) ANY (` + selectUsed + `)
), versions AS (
  SELECT oid, collname, collprovider, collversion AS recorded, pg_catalog.pg_collation_actual_version(oid) AS actual
  FROM used UNION ALL ` + ofDatabase + `
), stale AS (
  SELECT oid, collname, collprovider, recorded, actual FROM versions
  WHERE actual IS NOT NULL AND (coalesce(recorded, '') OPERATOR(pg_catalog.<>) actual
    OR collprovider OPERATOR(pg_catalog.=) ANY (` + s.Changed.formatArray() + `))
), affected AS (
  SELECT indexrelid, indrelid, relpages FROM pg_catalog.pg_index JOIN pg_catalog.pg_class i
    ON i.oid OPERATOR(pg_catalog.=) indexrelid
  WHERE indisvalid AND relkind OPERATOR(pg_catalog.=) 'i' AND relpersistence OPERATOR(pg_catalog.<>) 't'
    AND EXISTS (SELECT FROM stale WHERE stale.oid OPERATOR(pg_catalog.=) ANY (indcollation::pg_catalog.oid[])
      OR pg_catalog.concat(indexprs, indpred) OPERATOR(pg_catalog.~) pg_catalog.format('coll(O?id)? %s\M', stale.oid))
)
`
}

// Survey lists the objects of a database that depend on stale collations.
type Survey struct {
	Database      string    `json:"database"`
	Stale         []string  `json:"stale"`
	Providers     Providers `json:"providers"` // of the stale collations
	Indexes       int64     `json:"indexes"`
	Bytes         int64     `json:"bytes"`         // of those indexes, as of their last vacuum
	Partitioned   []string  `json:"partitioned"`   // tables partitioned by ranges of text, which REINDEX cannot repair
	Subscriptions []string  `json:"subscriptions"` // enabled subscriptions that write to those indexes
}

// RebuildTime assumes 4 MB of index a second, since comparing strings under a collation is slow.
func (s Survey) RebuildTime() time.Duration {
	return time.Duration(s.Bytes/4)*time.Microsecond + time.Duration(s.Indexes)*5*time.Millisecond
}

// ListDatabases is a query that prints the names of the databases that accept connections, as JSON.
const ListDatabases = `SELECT pg_catalog.json_agg(datname ORDER BY datname) FROM pg_catalog.pg_database
WHERE datallowconn AND datconnlimit OPERATOR(pg_catalog.<>) '-2';
`

// SelectSurvey returns a query that prints a Survey. It locks no table, so a REINDEX does not hold it up.
func (s Scope) SelectSurvey() string {
	return s.withAffected() + `SELECT pg_catalog.json_build_object('database', pg_catalog.current_database(),
'stale', ARRAY(SELECT pg_catalog.format('%s (version %s, here %s)', collname, coalesce(recorded, 'unknown'), actual)
  FROM stale ORDER BY collname),
'providers', (SELECT pg_catalog.json_build_object('glibc', pg_catalog.bool_or(collprovider OPERATOR(pg_catalog.=) 'c'),
  'icu', pg_catalog.bool_or(collprovider OPERATOR(pg_catalog.=) 'i')) FROM stale),
'indexes', (SELECT pg_catalog.count(*) FROM affected),
'bytes', (SELECT coalesce(pg_catalog.sum(relpages), 0) OPERATOR(pg_catalog.*) 8192 FROM affected),
'partitioned', ARRAY(SELECT partrelid::pg_catalog.regclass FROM pg_catalog.pg_partitioned_table
  WHERE partstrat OPERATOR(pg_catalog.=) 'r'
    AND EXISTS (SELECT FROM stale WHERE stale.oid OPERATOR(pg_catalog.=) ANY (partcollation::pg_catalog.oid[]))),
'subscriptions', ARRAY(SELECT DISTINCT subname FROM pg_catalog.pg_subscription s
  JOIN pg_catalog.pg_subscription_rel ON srsubid OPERATOR(pg_catalog.=) s.oid
  JOIN affected ON coalesce(pg_catalog.pg_partition_root(indrelid), indrelid)
    OPERATOR(pg_catalog.=) coalesce(pg_catalog.pg_partition_root(srrelid), srrelid)
  WHERE subenabled));
`
}

// A rebuild is one session that runs BeginRebuild, the rows of ListStatements, and EndRebuild.

// BeginRebuild waits for a rebuild that the watch or a playbook is running. No replica may be there to confirm a
// commit.
const BeginRebuild = `SET client_encoding TO 'SQL_ASCII';
SET lock_timeout = 0;
SET synchronous_commit = local;
SELECT pg_catalog.pg_advisory_lock(1885827701, 1668246636);
`

// ListStatements returns a query for the statements of a rebuild. Before PostgreSQL 17, an index's functions may rely
// on the usual search path; they run as the table's owner.
func (s Scope) ListStatements() string {
	return s.withAffected() + `SELECT statement FROM (SELECT 0::pg_catalog.oid AS place,
  'SET search_path = "$user", public' AS statement
  UNION ALL SELECT indexrelid, pg_catalog.format('REINDEX INDEX %s', indexrelid::pg_catalog.regclass) FROM affected
) statements ORDER BY place`
}

// EndRebuild records the versions. That comes last, so that an interrupted rebuild finds the same indexes again. It
// updates the catalogs as pg_upgrade does, because REFRESH VERSION fails if no version was recorded.
func (s Scope) EndRebuild() string {
	ofDatabase := `UPDATE pg_catalog.pg_database
  SET datcollversion = pg_catalog.pg_database_collation_actual_version(oid)
  WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database();
`
	if s.Major < 15 {
		ofDatabase = ""
	}
	return `SET search_path = pg_catalog;
BEGIN;
UPDATE pg_catalog.pg_collation
  SET collversion = pg_catalog.pg_collation_actual_version(oid)
  WHERE collprovider OPERATOR(pg_catalog.<>) 'd'
    AND coalesce(collversion, '') OPERATOR(pg_catalog.<>) pg_catalog.pg_collation_actual_version(oid);
` + ofDatabase + "COMMIT;\n"
}

// CountRebuilt returns a query for the progress of a rebuild. It relies on the order of ListStatements.
func (s Scope) CountRebuilt() string {
	return s.withAffected() + `SELECT pg_catalog.json_build_object('total', pg_catalog.count(*),
  'done', pg_catalog.count(*) FILTER (WHERE indexrelid OPERATOR(pg_catalog.<) ANY (SELECT index_relid
    FROM pg_catalog.pg_stat_progress_create_index
    WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database())))
FROM affected;
`
}

// MarkStale returns a statement after which the catalogs themselves show that the libraries in Changed have changed.
func (s Scope) MarkStale() string {
	return `UPDATE pg_catalog.pg_collation
  SET collversion = 'former'
  WHERE collversion IS NOT NULL AND collprovider OPERATOR(pg_catalog.=) ANY (` + s.Changed.formatArray() + `)
    AND oid OPERATOR(pg_catalog.=) ANY (` + selectUsed + `);
`
}
