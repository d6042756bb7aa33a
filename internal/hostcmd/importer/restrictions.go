package importer

import (
	"context"
	"errors"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// restrictions are the objects of the source that work otherwise on another server, or under replication. Each has a
// detail by its name.
type restrictions struct {
	Hashed facts // tables whose partitions depend on OIDs
	// Checks are the constraints that a subscription may find violated by a row that the source has accepted.
	Checks facts
	// Zoned are the indexes on a user's function, if a role has its own time zone.
	Zoned     facts
	Positions facts // columns with transaction IDs or WAL locations
	OIDs      facts // columns of that type, with the query for some of their values
	Files     facts // foreign tables
}

// usesPositions matches an expression or a function's body that reads the server's counters.
const usesPositions = `\m(txid_current|pg_current_(xact_id|snapshot|wal_(insert_|flush_)?lsn))`

// selectRestrictions follows each column's type into domains, arrays, ranges and composite types. A constraint is safe
// if it calls only immutable functions, and built-in ones that read neither the time, a setting nor the time zone.
const selectRestrictions = `WITH RECURSIVE relations AS (SELECT c.oid FROM ` + userRelations + `
  AND e.oid IS NULL AND relkind OPERATOR(pg_catalog.=) ANY ('{r,p}')),
types(rel, num, type) AS (SELECT attrelid, attnum, atttypid FROM pg_catalog.pg_attribute JOIN relations r
  ON r.oid OPERATOR(pg_catalog.=) attrelid
    WHERE attnum OPERATOR(pg_catalog.>) 0 AND NOT attisdropped
  UNION SELECT rel, num, part FROM types JOIN pg_catalog.pg_type t ON t.oid OPERATOR(pg_catalog.=) type,
    LATERAL (SELECT typelem AS part UNION ALL SELECT typbasetype UNION ALL SELECT rngsubtype FROM pg_catalog.pg_range
      WHERE rngtypid OPERATOR(pg_catalog.=) t.oid
      UNION ALL SELECT atttypid FROM pg_catalog.pg_attribute WHERE attrelid OPERATOR(pg_catalog.=) typrelid
      AND attnum OPERATOR(pg_catalog.>) 0) p WHERE part OPERATOR(pg_catalog.<>) 0),
found(kind, name, detail) AS (
  SELECT 'hashed', partrelid::pg_catalog.regclass::pg_catalog.text, t.oid::pg_catalog.regtype::pg_catalog.text
    FROM pg_catalog.pg_partitioned_table JOIN relations r ON r.oid OPERATOR(pg_catalog.=) partrelid
    JOIN pg_catalog.pg_type t ON t.oid OPERATOR(pg_catalog.=) ANY (SELECT type FROM types
      WHERE rel OPERATOR(pg_catalog.=) partrelid AND num OPERATOR(pg_catalog.=) ANY (partattrs)
      UNION SELECT opcintype FROM pg_catalog.pg_opclass o WHERE o.oid OPERATOR(pg_catalog.=) ANY (partclass)
      AND 0 OPERATOR(pg_catalog.=) ANY (partattrs))
    WHERE partstrat OPERATOR(pg_catalog.=) 'h' AND (typtype OPERATOR(pg_catalog.=) 'e'
      OR t.oid OPERATOR(pg_catalog.<) 16384 AND typname OPERATOR(pg_catalog.~) '^(anyenum|reg)')
  UNION SELECT 'checks', pg_catalog.concat(CASE WHEN contypid OPERATOR(pg_catalog.=) 0
    THEN conrelid::pg_catalog.regclass::pg_catalog.text ELSE contypid::pg_catalog.regtype::pg_catalog.text END, '.',
      conname), reason FROM pg_catalog.pg_constraint,
    LATERAL (SELECT 'NOT VALID on a domain' AS reason
      WHERE contypid OPERATOR(pg_catalog.<>) 0 AND NOT convalidated
      UNION ALL SELECT 'reads the time or the user'
      WHERE conbin::pg_catalog.text OPERATOR(pg_catalog.~) 'SQLVALUEFUNCTION'
      UNION ALL SELECT pg_catalog.concat('calls ', p.oid::pg_catalog.regproc)
      FROM pg_catalog.regexp_matches(conbin::pg_catalog.text, ':(?:op)?funcid (\d+)', 'g') m
        JOIN pg_catalog.pg_proc p ON p.oid OPERATOR(pg_catalog.=) m[1]::pg_catalog.oid
      WHERE provolatile OPERATOR(pg_catalog.=) 'v'
          OR provolatile OPERATOR(pg_catalog.=) 's' AND (p.oid OPERATOR(pg_catalog.>=) 16384
      OR pronargs OPERATOR(pg_catalog.=) 0 OR proname OPERATOR(pg_catalog.=) 'current_setting'
      OR 'timestamptz'::pg_catalog.regtype OPERATOR(pg_catalog.=) ANY
        (pg_catalog.array_append(proargtypes::pg_catalog.oid[], prorettype))
        AND proname OPERATOR(pg_catalog.!~) '_(pl|mi)_') LIMIT 1) r
    WHERE contype OPERATOR(pg_catalog.=) 'c' AND coninhcount OPERATOR(pg_catalog.=) 0
      AND (conrelid OPERATOR(pg_catalog.=) ANY (SELECT oid FROM relations)
      OR contypid OPERATOR(pg_catalog.=) ANY (SELECT type FROM types))
  UNION SELECT 'zoned', indexrelid::pg_catalog.regclass::pg_catalog.text,
    p.oid::pg_catalog.regproc::pg_catalog.text FROM pg_catalog.pg_index JOIN relations r
    ON r.oid OPERATOR(pg_catalog.=) indrelid
    JOIN pg_catalog.pg_depend ON objid OPERATOR(pg_catalog.=) indexrelid JOIN pg_catalog.pg_proc p
      ON p.oid OPERATOR(pg_catalog.=) refobjid AND prolang OPERATOR(pg_catalog.>) 13
    WHERE 'timestamptz'::pg_catalog.regtype OPERATOR(pg_catalog.=) ANY
        (pg_catalog.array_append(proargtypes::pg_catalog.oid[], prorettype))
      AND coalesce(proconfig::pg_catalog.text, '') OPERATOR(pg_catalog.!~*) 'timezone='
      AND EXISTS (SELECT FROM pg_catalog.pg_db_role_setting WHERE setrole OPERATOR(pg_catalog.<>) 0
      AND setconfig::pg_catalog.text OPERATOR(pg_catalog.~*) 'timezone=')
  UNION SELECT 'positions', pg_catalog.format('%s.%I', rel::pg_catalog.regclass, attname),
    pg_catalog.format_type(atttypid, NULL) FROM (
      SELECT rel, num FROM types JOIN pg_catalog.pg_type t ON t.oid OPERATOR(pg_catalog.=) type
        WHERE t.oid OPERATOR(pg_catalog.<) 16384
      AND typname OPERATOR(pg_catalog.=) ANY ('{xid,xid8,pg_snapshot,txid_snapshot,pg_lsn}')
      UNION SELECT adrelid, adnum FROM pg_catalog.pg_attrdef JOIN relations r ON r.oid OPERATOR(pg_catalog.=) adrelid
        WHERE pg_catalog.pg_get_expr(adbin, adrelid) OPERATOR(pg_catalog.~) '` + usesPositions + `') c
    JOIN pg_catalog.pg_attribute ON attrelid OPERATOR(pg_catalog.=) rel AND attnum OPERATOR(pg_catalog.=) num
      AND attinhcount OPERATOR(pg_catalog.=) 0
  UNION SELECT 'oids', pg_catalog.format('%s.%I', attrelid::pg_catalog.regclass, attname), pg_catalog.format(
      'SELECT %I AS id FROM ONLY %s LIMIT 1000', attname, attrelid::pg_catalog.regclass)
    FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_class c ON c.oid OPERATOR(pg_catalog.=) attrelid
      AND relkind OPERATOR(pg_catalog.=) 'r' WHERE atttypid OPERATOR(pg_catalog.=) 'oid'::pg_catalog.regtype
      AND attnum OPERATOR(pg_catalog.>) 0 AND attrelid OPERATOR(pg_catalog.=) ANY (SELECT oid FROM relations)
      AND pg_catalog.has_table_privilege(attrelid, 'SELECT')
      AND pg_catalog.has_schema_privilege(relnamespace, 'USAGE') AND NOT pg_catalog.row_security_active(attrelid)
  UNION SELECT 'files', ftrelid::pg_catalog.regclass::pg_catalog.text, option_name
    FROM pg_catalog.pg_foreign_table JOIN pg_catalog.pg_class c ON c.oid OPERATOR(pg_catalog.=) ftrelid,
    pg_catalog.pg_options_to_table(ftoptions) WHERE option_name OPERATOR(pg_catalog.=) ANY ('{filename,program}')
      AND relnamespace ` + isImported + `)
SELECT pg_catalog.json_object_agg(kind, names) AS kinds
FROM (SELECT kind, pg_catalog.json_object_agg(name, detail) AS names FROM found GROUP BY kind) grouped`

// checkRestrictions names what the source has that replication or another server treats differently.
func (l *link) checkRestrictions(ctx context.Context) error {
	row, err := queryRow[struct{ Kinds restrictions }](ctx, l.source, selectRestrictions)
	if err != nil {
		return err
	}
	found, of := row.Kinds, " of "+l.database
	l.refuseNamed("", "tables"+of+" are partitioned by the hash of an enum or an object identifier, which is another one "+
		"on each server, so their rows would belong to other partitions", found.Hashed.listNames(),
		advice.Say("on the source, partition them by list, or by another column; or leave out their schemas with -e "+
			"exclude_schemas"))
	l.requireAccepted("constraint",
		"replication checks these constraints"+of+" again, later, as another role and in the database's "+
			"time zone, and stops if a row fails", found.Checks,
		advice.Say("if a row can fail like that, drop the constraint on the source until the import ends"))
	l.requireAccepted("time-zone",
		"a role has its own time zone, but replication fills these indexes"+of+" in the database's",
		found.Zoned, advice.Say("if the function depends on the time zone, run ALTER FUNCTION ... SET timezone on the "+
			"source"))
	l.requireAccepted("stores-xid",
		"columns"+of+" store transaction IDs or WAL locations, which start again in the new cluster, so "+
			"that the stored ones lie in its future", found.Positions, advice.Say(adviceOnPositions))
	if err := l.checkStoredOIDs(ctx, found.OIDs); err != nil {
		return err
	}
	l.requireAccepted("foreign-file",
		"foreign tables"+of+" need a file or a program on the source's host", found.Files,
		advice.Say("put those at the same path on every member of the new cluster"))
	exposed, err := l.listTruncateHazards(ctx)
	l.warnNamed("a partitioned or unreplicated table refers to these tables"+of+", so after their TRUNCATE the "+
		"replication waits until the next run of pgrun copies them again", exposed)
	return err
}

// selectHasOwnOIDs tells the OIDs of tables, types, functions and roles from those of large objects, which are kept.
const selectHasOwnOIDs = `SELECT EXISTS (SELECT FROM ($values) v WHERE id OPERATOR(pg_catalog.>=) 16384
  AND id OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_class UNION ALL SELECT oid FROM pg_catalog.pg_type
    UNION ALL SELECT oid FROM pg_catalog.pg_proc UNION ALL SELECT oid FROM pg_catalog.pg_roles))`

func (l *link) checkStoredOIDs(ctx context.Context, columns facts) error {
	stale := facts{}
	for name, values := range columns {
		switch has, err := l.source.queryBool(ctx, strings.Replace(selectHasOwnOIDs, "$values", values, 1)); {
		case err != nil:
			return err
		case has:
			stale[name] = ""
		}
	}
	l.requireAccepted("stores-oid",
		"columns of "+l.database+" store the OIDs of objects, which get others in the new cluster", stale,
		advice.Say("on the source, give them a type that is copied by name, such as regclass, regtype or regrole"))
	return nil
}

const adviceOnPositions = "if the application compares such values, as the reader of an outbox does, have it handle " +
	"all rows before the switchover, and reset the stored values and its position afterwards"

// listTruncateHazards returns the replicated tables that a subscription cannot truncate: it does not cascade, and gets
// no TRUNCATE for a partitioned or unreplicated table with a foreign key to them.
func (l *link) listTruncateHazards(ctx context.Context) ([]string, error) {
	oids := lists.Map(l.replicated, func(t table) string { return t.OID })
	names, err := l.from.queryList(ctx, `WITH RECURSIVE
sent AS (SELECT name::pg_catalog.oid AS id
  FROM pg_catalog.unnest(`+literals(oids)+`) name),
referred(id) AS (SELECT confrelid FROM pg_catalog.pg_constraint WHERE contype OPERATOR(pg_catalog.=) 'f'
  AND NOT EXISTS (SELECT FROM sent WHERE id OPERATOR(pg_catalog.=) conrelid)
  UNION SELECT confrelid FROM referred JOIN pg_catalog.pg_constraint ON conrelid OPERATOR(pg_catalog.=) id
    AND contype OPERATOR(pg_catalog.=) 'f')
SELECT id::pg_catalog.regclass FROM (TABLE referred INTERSECT TABLE sent) hazards`)
	return lists.Map(names, normalizeNames), err
}

// maxWaitingChanges is how far pgrun looks into the slot of a subscription that fails.
const maxWaitingChanges = "100000"

// catchUpPastTruncates completes the copy, and waits until it is up to date. It copies a table again whose TRUNCATE has
// stopped the subscription, which then skips that table's changes.
func (l *link) catchUpPastTruncates(ctx context.Context) error {
	var recopied []string
	for {
		err := l.completeCopy(ctx)
		if err == nil && len(l.reply.Obstacles) == 0 {
			err = l.awaitMarker(ctx)
		}
		if !errors.Is(err, errFailing) {
			return err
		}
		hazards, _ := l.listTruncateHazards(ctx) // the subscription's failure matters more
		waiting, _ := l.readSlotChanges(ctx, "0/0", maxWaitingChanges)
		truncated := filter(subtract(hazards, recopied), func(name string) bool {
			return strings.Contains(waiting[name], "TRUNCATE")
		})
		if len(truncated) == 0 {
			return err
		}
		l.noteNamed("these tables are copied again, since replication could not repeat their TRUNCATE", truncated)
		l.reply.FailingDatabase, recopied = "", append(recopied, truncated...)
		if err := l.recopy(ctx, truncated); err != nil {
			return err
		}
	}
}
