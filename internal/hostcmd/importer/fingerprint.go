package importer

import "context"

// selectFingerprint changes with the schema and with a failover, and is quick enough for the outage. Temporary objects,
// TRUNCATE and VACUUM do not change it.
const selectFingerprint = `WITH spaces AS (SELECT oid, xmin FROM pg_catalog.pg_namespace WHERE ` + isUserSchema + `),
classes AS (SELECT c.oid, pg_catalog.concat(c.oid, relname, relnamespace, relowner, relacl, relpersistence,
    relrowsecurity,
    relforcerowsecurity, relispartition) AS text FROM pg_catalog.pg_class c JOIN spaces s
    ON s.oid OPERATOR(pg_catalog.=) relnamespace),
parts AS (SELECT attrelid AS parent, xmin FROM pg_catalog.pg_attribute WHERE attnum OPERATOR(pg_catalog.>) 0
  UNION ALL SELECT adrelid, xmin FROM pg_catalog.pg_attrdef UNION ALL SELECT tgrelid, xmin FROM pg_catalog.pg_trigger
  UNION ALL SELECT ev_class, xmin FROM pg_catalog.pg_rewrite UNION ALL SELECT polrelid, xmin FROM pg_catalog.pg_policy
  UNION ALL SELECT seqrelid, xmin FROM pg_catalog.pg_sequence UNION ALL SELECT inhrelid, xmin
    FROM pg_catalog.pg_inherits
  UNION ALL SELECT connamespace, xmin FROM pg_catalog.pg_constraint
  UNION ALL SELECT pronamespace, xmin FROM pg_catalog.pg_proc UNION ALL SELECT typnamespace, xmin
    FROM pg_catalog.pg_type),
changes AS (SELECT xmin FROM parts WHERE parent OPERATOR(pg_catalog.=) ANY (SELECT oid FROM classes UNION SELECT oid
    FROM spaces)
  UNION ALL SELECT xmin FROM spaces UNION ALL SELECT xmin FROM pg_catalog.pg_enum
  UNION ALL SELECT xmin FROM pg_catalog.pg_extension UNION ALL SELECT xmin FROM pg_catalog.pg_default_acl)
SELECT pg_catalog.concat_ws(':', (` + selectTimeline + `), (SELECT pg_catalog.sum(pg_catalog.hashtext(text))
    FROM classes),
  (SELECT pg_catalog.sum(xmin::pg_catalog.text::pg_catalog.int8) FROM changes))`

func (l *link) readFingerprint(ctx context.Context) (string, error) {
	from, to, err := readBoth(ctx, l, func(s *session, ctx context.Context) (string, error) {
		return s.queryValue(ctx, selectFingerprint)
	})
	return l.joinSides(from, to), err
}

// recordFingerprint records that the copy was complete for the schema that checkSchema has seen.
func (l *link) recordFingerprint(ctx context.Context) error {
	return l.local.exec(ctx, factSchema.formatStore(facts{"fingerprint": l.fingerprint}))
}

// requireUnchanged refuses if the copy was verified for another schema, or before a failover.
func (l *link) requireUnchanged(ctx context.Context) error {
	if err := l.to.requireBarred(ctx); err != nil {
		return err
	}
	now, err := l.readFingerprint(ctx)
	if err != nil {
		return err
	}
	known, err := l.local.readFacts(ctx, factSchema)
	if err != nil {
		return err
	}
	if known["fingerprint"] != now {
		l.refuse("the schema of "+l.database+" has changed during this run, or a side has had a failover",
			"run this again, which names any difference")
	}
	return nil
}
