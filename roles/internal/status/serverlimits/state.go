package serverlimits

import "github.com/pgrun/pgrun/roles/internal/member"

// state is the result of readState.
type state struct {
	Databases []database
	Roles     map[string]role
	Denied    []access // those that lack the CONNECT privilege
	Holders   []holder // in the order in which they are to blame
	Slots     []slot
	// MemberSegments counts the files of pg_multixact/members.
	MemberSegments                      int64
	FreezeMaxAge, MultixactFreezeMaxAge int64
	Off                                 []string // settings that should be on
	Sessions, MaxConnections            int
	Checksums                           checksums
	Certificate                         string  // ssl_cert_file, if ssl is on
	ClockAhead                          float64 // seconds, from the sender's time of the last WAL message to ours
}

type database struct {
	Name                 string
	XIDAge, MultixactAge int64
	Closed               bool
	Limit, Sessions      int
	Inserted             int64  // rows, since the statistics were reset
	Glibc                string // the version of its collation, if that is glibc's
}

// isInvalid reports whether DROP DATABASE was interrupted. The ages of such a database stop nothing.
func (d database) isInvalid() bool { return d.Limit == -2 }

type role struct {
	Login, Superuser, HasPassword bool
	Expires                       *int64 // seconds since 1970
	Limit, Sessions               int
}

// access is a role that should be able to connect to a database.
type access struct {
	Role     string `json:"role"`
	Database string `json:"database"`
}

type slot struct {
	Name           string
	Lost           bool
	Retained, Left int64 // bytes of WAL
}

type checksums struct{ Failures, Last int64 }

// readState is a single SELECT, so that it needs no psql of its own. It calls the slow pg_stat_get_activity only
// if there can be a holder: none is older than every database.
const readState = `WITH backend AS (` + member.SelectBackends + `),
session AS (SELECT pid, datid, usesysid, application_name, state, backend_type,
    backend_start, xact_start, backend_xid, backend_xmin
  FROM pg_catalog.pg_stat_get_activity(NULL) WHERE pid OPERATOR(pg_catalog.<>) pg_catalog.pg_backend_pid()
  AND (EXISTS (SELECT FROM pg_catalog.pg_database WHERE pg_catalog.age(datfrozenxid) OPERATOR(pg_catalog.>=) :old)
    OR EXISTS (SELECT FROM backend
      WHERE pg_catalog.now() OPERATOR(pg_catalog.-) xact_start OPERATOR(pg_catalog.>=) '1 hour'))),
clients AS (SELECT datid, usesysid, pg_catalog.count(*) AS n FROM backend
  WHERE is_client AND pid OPERATOR(pg_catalog.<>) pg_catalog.pg_backend_pid() GROUP BY 1, 2),
open AS (SELECT s.*, coalesce(greatest(pg_catalog.age(backend_xid), pg_catalog.age(backend_xmin)), 0) AS age,
    extract(epoch FROM pg_catalog.now() OPERATOR(pg_catalog.-) xact_start)::pg_catalog.int8 AS seconds
  FROM session s WHERE backend_type OPERATOR(pg_catalog.<>) ALL ('{autovacuum worker,parallel worker,startup}')
  AND pid OPERATOR(pg_catalog.<>) ALL (SELECT pid FROM pg_catalog.pg_stat_get_progress_info('VACUUM')))
SELECT pg_catalog.json_build_object(
'databases', ARRAY(SELECT pg_catalog.json_build_object('name', datname, 'closed', NOT datallowconn,
    'xidage', pg_catalog.age(datfrozenxid), 'multixactage', pg_catalog.mxid_age(datminmxid), 'limit', datconnlimit,
    'sessions', (SELECT pg_catalog.sum(n) FROM clients WHERE datid OPERATOR(pg_catalog.=) d.oid),
    'inserted', pg_catalog.pg_stat_get_db_tuples_inserted(oid),
    'glibc', CASE WHEN pg_catalog.json_extract_path_text(j, 'datlocprovider') OPERATOR(pg_catalog.=) 'c'
      THEN pg_catalog.json_extract_path_text(j, 'datcollversion') END)
  FROM pg_catalog.pg_database d, pg_catalog.to_json(d) j ORDER BY NOT datallowconn, datname),
'roles', (SELECT pg_catalog.json_object_agg(rolname, pg_catalog.json_build_object('login', rolcanlogin,
    'superuser', rolsuper, 'haspassword', rolpassword IS NOT NULL, 'limit', rolconnlimit,
    'expires', CASE WHEN rolvaliduntil OPERATOR(pg_catalog.<) 'infinity'
      THEN extract(epoch FROM greatest(rolvaliduntil, 'epoch'))::pg_catalog.int8 END,
    'sessions', (SELECT pg_catalog.sum(n) FROM clients WHERE usesysid OPERATOR(pg_catalog.=) a.oid)))
  FROM pg_catalog.pg_authid a
  WHERE rolname OPERATOR(pg_catalog.=) ANY (SELECT pg_catalog.json_array_elements_text(:'roles'))),
'denied', ARRAY(SELECT e FROM pg_catalog.json_array_elements(:'accesses') e
  JOIN pg_catalog.pg_authid a ON rolname OPERATOR(pg_catalog.=) pg_catalog.json_extract_path_text(e, 'role')
  JOIN pg_catalog.pg_database d ON datname OPERATOR(pg_catalog.=) pg_catalog.json_extract_path_text(e, 'database')
  WHERE rolcanlogin AND NOT pg_catalog.has_database_privilege(a.oid, d.oid, 'CONNECT')
  AND datname OPERATOR(pg_catalog.<>) ALL (` + member.SelectBlocked + `)),
'holders', ARRAY(SELECT pg_catalog.json_build_object('kind', 'prepared', 'name', gid, 'database', database,
    'age', pg_catalog.age(transaction),
    'seconds', extract(epoch FROM pg_catalog.now() OPERATOR(pg_catalog.-) prepared)::pg_catalog.int8)
  FROM pg_catalog.pg_prepared_xacts ORDER BY pg_catalog.age(transaction) DESC LIMIT 1)
OPERATOR(pg_catalog.||) ARRAY(SELECT pg_catalog.json_build_object('age', age, 'seconds', seconds,
    'kind', CASE WHEN datid IS NULL THEN 'feedback' ELSE 'session' END, 'name', application_name, 'pid', pid,
    'role', pg_catalog.pg_get_userbyid(usesysid), 'state', state, 'started', backend_start, 'began', xact_start)
  FROM open WHERE age OPERATOR(pg_catalog.>=) :old OR seconds OPERATOR(pg_catalog.>=) 3600 AND datid IS NOT NULL
  ORDER BY backend_xid IS NOT NULL AND pg_catalog.age(backend_xid) OPERATOR(pg_catalog.>=) :old DESC,
    age OPERATOR(pg_catalog.>=) :old DESC, xact_start LIMIT 20)
OPERATOR(pg_catalog.||) ARRAY(SELECT pg_catalog.json_build_object('kind', 'slot', 'name', slot_name,
    'database', database, 'pid', active_pid, 'age', greatest(pg_catalog.age(xmin), pg_catalog.age(catalog_xmin)))
  FROM pg_catalog.pg_replication_slots ORDER BY active, plugin IS NULL, slot_name),
'slots', ARRAY(SELECT pg_catalog.json_build_object('name', slot_name, 'lost', wal_status OPERATOR(pg_catalog.=) 'lost',
    'retained', pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_current_wal_lsn(), restart_lsn),
    'left', coalesce(safe_wal_size, pg_catalog.pg_size_bytes('8 GB')))
  FROM pg_catalog.pg_get_replication_slots() WHERE NOT pg_catalog.pg_is_in_recovery() ORDER BY slot_name),
'membersegments', (SELECT pg_catalog.count(*) FROM pg_catalog.pg_ls_dir('pg_multixact/members')
  WHERE NOT pg_catalog.pg_is_in_recovery()),
'freezemaxage', pg_catalog.current_setting('autovacuum_freeze_max_age')::pg_catalog.int8,
'multixactfreezemaxage', pg_catalog.current_setting('autovacuum_multixact_freeze_max_age')::pg_catalog.int8,
'off', ARRAY(SELECT name FROM pg_catalog.unnest(ARRAY['autovacuum', 'track_counts', 'fsync', 'full_page_writes']) name
  WHERE NOT pg_catalog.current_setting(name)::pg_catalog.bool),
'sessions', (SELECT pg_catalog.sum(n) FROM clients),
'maxconnections', pg_catalog.current_setting('max_connections')::pg_catalog.int8,
'checksums', (SELECT pg_catalog.json_build_object(
    'failures', pg_catalog.sum(pg_catalog.pg_stat_get_db_checksum_failures(oid)),
    'last', extract(epoch FROM pg_catalog.max(pg_catalog.pg_stat_get_db_checksum_last_failure(oid)))::pg_catalog.int8)
  FROM (SELECT oid FROM pg_catalog.pg_database UNION ALL SELECT 0) with_shared_catalogs),
'certificate', CASE WHEN pg_catalog.current_setting('ssl')::pg_catalog.bool
  THEN pg_catalog.current_setting('ssl_cert_file') END,
'clockahead', (SELECT extract(epoch FROM last_msg_receipt_time OPERATOR(pg_catalog.-) last_msg_send_time)
  FROM pg_catalog.pg_stat_get_wal_receiver()));
`
