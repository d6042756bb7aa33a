package importer

import (
	"context"
	"strings"
	"time"
)

// selectFingerprint changes with the schema, and is quick enough for the outage. Temporary objects, pgrun's own,
// TRUNCATE and VACUUM do not change it, nor does reloadTable, which re-creates NOT VALID constraints. Those count by
// name, since PostgreSQL may print their expressions differently afterwards.
const selectFingerprint = `WITH spaces AS (SELECT oid, xmin FROM pg_catalog.pg_namespace WHERE ` + isUserSchema + `
    AND nspname OPERATOR(pg_catalog.<>) 'pgbouncer'),
classes AS (SELECT c.oid, pg_catalog.concat(c.oid, relname, relnamespace, relowner, relacl, relpersistence,
    relrowsecurity,
    relforcerowsecurity, relispartition) AS text FROM pg_catalog.pg_class c JOIN spaces s
    ON s.oid OPERATOR(pg_catalog.=) relnamespace),
parts AS (SELECT attrelid AS parent, xmin FROM pg_catalog.pg_attribute WHERE attnum OPERATOR(pg_catalog.>) 0
  UNION ALL SELECT adrelid, xmin FROM pg_catalog.pg_attrdef UNION ALL SELECT tgrelid, xmin FROM pg_catalog.pg_trigger
    WHERE tgname OPERATOR(pg_catalog.<>) 'pgrun_import'
  UNION ALL SELECT oprnamespace, xmin FROM pg_catalog.pg_operator
  UNION ALL SELECT collnamespace, xmin FROM pg_catalog.pg_collation
  UNION ALL SELECT ev_class, xmin FROM pg_catalog.pg_rewrite UNION ALL SELECT polrelid, xmin FROM pg_catalog.pg_policy
  UNION ALL SELECT seqrelid, xmin FROM pg_catalog.pg_sequence UNION ALL SELECT inhrelid, xmin
    FROM pg_catalog.pg_inherits
  UNION ALL SELECT connamespace, xmin FROM pg_catalog.pg_constraint WHERE convalidated
  UNION ALL SELECT pronamespace, xmin FROM pg_catalog.pg_proc UNION ALL SELECT typnamespace, xmin
    FROM pg_catalog.pg_type),
changes AS (SELECT xmin FROM parts WHERE parent OPERATOR(pg_catalog.=) ANY (SELECT oid FROM classes UNION SELECT oid
    FROM spaces)
  UNION ALL SELECT xmin FROM spaces UNION ALL SELECT xmin FROM pg_catalog.pg_enum
  UNION ALL SELECT xmin FROM pg_catalog.pg_cast UNION ALL SELECT xmin FROM pg_catalog.pg_ts_config_map
  UNION ALL SELECT xmin FROM pg_catalog.pg_ts_dict
  UNION ALL SELECT xmin FROM pg_catalog.pg_extension UNION ALL SELECT xmin FROM pg_catalog.pg_default_acl)
SELECT pg_catalog.concat_ws(':', (SELECT pg_catalog.sum(pg_catalog.hashtext(text)) FROM classes),
  (SELECT pg_catalog.sum(pg_catalog.hashtext(pg_catalog.concat(conrelid, contypid, conname)))
    FROM pg_catalog.pg_constraint k JOIN spaces s ON s.oid OPERATOR(pg_catalog.=) connamespace WHERE NOT convalidated),
  (SELECT pg_catalog.sum(xmin::pg_catalog.text::pg_catalog.int8) FROM changes))`

func (l *link) readFingerprint(ctx context.Context) (string, error) {
	from, to, err := readBoth(ctx, l, func(s *session, ctx context.Context) (string, error) {
		parts, err := s.queryList(ctx, selectTimeline, selectFingerprint)
		if hasState(err, "0A000") || hasState(err, stateNoOperator) || hasState(err, stateNoPrivilege) {
			// A managed service may hide its WAL files. The server's start changes with a failover too.
			parts, err = s.queryList(ctx, "SELECT pg_catalog.pg_postmaster_start_time()", selectFingerprint)
		}
		return strings.Join(parts, ":"), err
	})
	return l.joinSides(from, to), err
}

// recordFingerprint records that the copy was complete for the schema that checkSchema has seen, and when.
func (l *link) recordFingerprint(ctx context.Context) error {
	return l.local.exec(ctx, factSchema.formatStore(facts{"fingerprint": l.fingerprint, "applied": "",
		"copied": time.Now().UTC().Format(time.DateTime) + " UTC"}))
}

// selectTimeline changes with a failover, which can lose commits that the other side has seen.
const selectTimeline = "SELECT pg_catalog.left(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()), 8)"

// joinSides returns the same text in both directions.
func (l *link) joinSides(from, to string) string {
	if l.name == Reverse {
		from, to = to, from
	}
	return from + " " + to
}
