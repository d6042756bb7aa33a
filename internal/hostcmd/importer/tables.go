package importer

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules/quote"
)

// table is a table that holds rows. Its names are the same on every version: columns are always quoted, and Name and
// Types are as normalizeNames returns them.
type table struct {
	Name, OID string
	Bytes     int64
	Rows      float64  // an estimate; not positive if there is none
	Columns   []string // by name, since the two sides may order them differently
	Writable  []string // those that are not generated
	Order     string   // of the columns, as SELECT * returns them
	Types     string
	Key       []string // of its replica identity
	Identity  string   // pg_class.relreplident
	Index     uniqueIndex
	// Extension owns the table, and Condition selects the rows that it has dumped.
	Extension, Version, Condition string
	Owner                         string // "" if the session has the owner's privileges

	IsUnlogged, IsReadable, HasPolicy, HasTriggers, FiresOnReplica bool
	// HasLooseColumn is set unless equal values are identical in all columns. '1 mon' equals '30 days'.
	HasLooseColumn bool
	// RejectsFull is set if a side would reject its updates under REPLICA IDENTITY FULL.
	RejectsFull bool
	// IsOfService is set if the application needs its rows, but no customer of the service can publish it.
	IsOfService bool
}

// uniqueIndex is the index that is a table's replica identity, or else is best suited for it.
type uniqueIndex struct {
	Name     string   // not quoted
	OIDs     []string // with that of its constraint
	IsUsable bool     // its columns are NOT NULL, and not generated
}

type tablesByName map[string]table

const (
	identityFull = "f"
	noRows       = "WHERE false" // the Condition of a table that its extension does not have dumped
)

const relationsWithExtensions = `pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n
    ON n.oid OPERATOR(pg_catalog.=) relnamespace
  LEFT JOIN pg_catalog.pg_depend d ON classid OPERATOR(pg_catalog.=) c.tableoid
    AND objid OPERATOR(pg_catalog.=) c.oid AND deptype OPERATOR(pg_catalog.=) 'e'
  LEFT JOIN pg_catalog.pg_extension e ON e.oid OPERATOR(pg_catalog.=) refobjid
WHERE (` + isUserSchema + `
  OR c.oid OPERATOR(pg_catalog.>=) 16384 AND nspname OPERATOR(pg_catalog.=) ANY ('{pg_catalog,information_schema}'))`

// userRelations joins all relations that initdb has not created. copyJobs takes care of pg_cron's.
const userRelations = relationsWithExtensions + `
  AND coalesce(extname, '') OPERATOR(pg_catalog.<>) 'pg_cron'`

const filledTables = userRelations + ` AND relkind OPERATOR(pg_catalog.=) ANY ('{r,m}')
  AND pg_catalog.pg_relation_size(c.oid) OPERATOR(pg_catalog.>) 0`

// isExactColumn is a condition on pg_attribute. What it does not know counts as loose.
const isExactColumn = `(atttypid OPERATOR(pg_catalog.=) ANY ('{bool,int2,int4,int8,oid,uuid,date,time,timestamp,
      timestamptz,bytea,inet,text,varchar}'::pg_catalog.regtype[])
    OR atttypid OPERATOR(pg_catalog.=) ANY ('{numeric,bpchar}'::pg_catalog.regtype[])
      AND atttypmod OPERATOR(pg_catalog.>=) 0
    OR atttypid OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_type
      WHERE typtype OPERATOR(pg_catalog.=) 'e'))
  AND attcollation OPERATOR(pg_catalog.<>) ALL (SELECT oid FROM pg_catalog.pg_collation WHERE NOT collisdeterministic)`

// isKeyColumn is a condition on pg_attribute and pg_index. It leaves out the columns of INCLUDE.
const isKeyColumn = "attnum OPERATOR(pg_catalog.=) ANY (indkey[0:indnkeyatts OPERATOR(pg_catalog.-) 1])"

const selectTriggers = `SELECT FROM pg_catalog.pg_trigger WHERE tgrelid OPERATOR(pg_catalog.=) c.oid
    AND tgname OPERATOR(pg_catalog.<>) 'pgrun_import'`

const selectTables = `SELECT pg_catalog.format('%I.%I', nspname, relname) AS name, c.oid, reltuples AS rows,
  (SELECT pg_catalog.to_json(best) FROM (SELECT i.relname AS name, ARRAY(SELECT i.oid UNION ALL SELECT oid
        FROM pg_catalog.pg_constraint WHERE conrelid OPERATOR(pg_catalog.=) c.oid
        AND conindid OPERATOR(pg_catalog.=) i.oid) AS oids,
      (SELECT pg_catalog.bool_and(attnotnull AND attgenerated OPERATOR(pg_catalog.=) '') FROM pg_catalog.pg_attribute
        WHERE attrelid OPERATOR(pg_catalog.=) c.oid AND ` + isKeyColumn + `) AS isUsable
    FROM pg_catalog.pg_index JOIN pg_catalog.pg_class i ON i.oid OPERATOR(pg_catalog.=) indexrelid
    WHERE indrelid OPERATOR(pg_catalog.=) c.oid AND indisunique AND indisvalid AND indimmediate AND indpred IS NULL
      AND indexprs IS NULL
    ORDER BY indisreplident DESC, indisprimary DESC, isUsable DESC, indnkeyatts, 1 LIMIT 1) best) AS index,
  pg_catalog.pg_table_size(c.oid) AS bytes, a.columns,
    a.writable, a.types, a.order, a.hasLooseColumn,
  (SELECT pg_catalog.array_agg(attname ORDER BY attname) FROM pg_catalog.pg_index
    JOIN pg_catalog.pg_attribute ON attrelid OPERATOR(pg_catalog.=) indrelid
    AND ` + isKeyColumn + `
    WHERE indrelid OPERATOR(pg_catalog.=) c.oid AND indisvalid AND indimmediate
      AND CASE WHEN relreplident OPERATOR(pg_catalog.=) 'i' THEN indisreplident ELSE indisprimary END
    HAVING pg_catalog.bool_and(attgenerated OPERATOR(pg_catalog.=) '')) AS key,
  relreplident AS identity, extname AS extension, extversion AS version, condition,
  pg_catalog.has_table_privilege(c.oid, 'SELECT')
    AND pg_catalog.has_schema_privilege(relnamespace, 'USAGE') AS isReadable,
  CASE WHEN NOT pg_catalog.pg_has_role(relowner, 'USAGE') THEN relowner::pg_catalog.regrole END AS owner,
  ` + isOfSupabaseAuth + ` AS isOfService,
  relpersistence OPERATOR(pg_catalog.=) 'u' AS isUnlogged, pg_catalog.row_security_active(c.oid) AS hasPolicy,
  relhasrules OR EXISTS (` + selectTriggers + `) AS hasTriggers,
  EXISTS (` + selectTriggers + ` AND tgenabled OPERATOR(pg_catalog.=) ANY ('{A,R}')) AS firesOnReplica
FROM (SELECT c.*, nspname, extname, extversion, CASE WHEN e.oid IS NOT NULL
    THEN coalesce(extcondition[pg_catalog.array_position(extconfig, c.oid)], '` + noRows + `') END AS condition
  FROM ` + userRelations + ` AND relkind OPERATOR(pg_catalog.=) 'r') c,
LATERAL (SELECT pg_catalog.array_agg(attname ORDER BY attname) AS columns,
    pg_catalog.array_agg(attname
    ORDER BY attname) FILTER (WHERE attgenerated OPERATOR(pg_catalog.=) '') AS writable,
    pg_catalog.string_agg(attname, ',' ORDER BY attnum) AS order,
    pg_catalog.bool_or(NOT (` + isExactColumn + `)) AS hasLooseColumn,
    pg_catalog.string_agg(pg_catalog.format_type(atttypid, atttypmod), ',' ORDER BY attname) AS types
  FROM pg_catalog.pg_attribute WHERE attrelid OPERATOR(pg_catalog.=) c.oid AND attnum OPERATOR(pg_catalog.>) 0
    AND NOT attisdropped) a
ORDER BY nspname, relname`

func (s *session) listTables(ctx context.Context) ([]table, error) {
	all, err := queryRows[table](ctx, s, selectTables)
	for i, t := range all {
		all[i].Name, all[i].Types = normalizeNames(t.Name), normalizeNames(t.Types)
		all[i].RejectsFull = s.newMajor >= 18 && len(t.Writable) < len(t.Columns)
		for _, columns := range [][]string{t.Columns, t.Writable, t.Key} {
			for j, name := range columns {
				columns[j] = quote.Identifier(name)
			}
		}
	}
	return filter(all, func(t table) bool { return !s.excluded.HasExtension(t.Extension) }), err
}

func listNames(tables []table) []string {
	return lists.Map(tables, func(t table) string { return t.Name })
}

func sumBytes(tables []table) (sum int64) {
	for _, t := range tables {
		sum += t.Bytes
	}
	return sum
}

// hasKey reports whether replication finds the table's rows by an index.
func (t table) hasKey() bool {
	return len(t.Key) > 0 && t.Identity != "n" && (t.Identity != identityFull || !t.RejectsFull)
}

// isAmbiguous reports whether replication can change another row than the sending side has.
func (t table) isAmbiguous() bool { return len(t.Key) == 0 && !t.canUseIndex() && t.HasLooseColumn }

// canUseIndex reports whether a table without a replica identity has a unique index that can become it.
func (t table) canUseIndex() bool {
	return !t.hasKey() && t.Index.IsUsable && (t.Identity == "d" || t.Identity == "n")
}

// transfer is how the rows of a table arrive.
type transfer int

const (
	refused transfer = iota
	replicated
	unreplicated // during the outage
)

// chooseTransfer never publishes a table whose updates would then fail.
func chooseTransfer(t table, canCompareRows bool, keyless string) transfer {
	switch {
	case t.IsUnlogged || t.Extension != "" || t.IsOfService:
		return unreplicated
	case t.hasKey(), t.canUseIndex(), canCompareRows && (t.Identity == identityFull || strings.Contains(keyless, "full")):
		return replicated
	case strings.Contains(keyless, "copy"):
		return unreplicated
	}
	return refused
}

// canCompareRows reports whether REPLICA IDENTITY FULL works for a table that has no key.
func (s *session) canCompareRows(ctx context.Context, t table) (bool, error) {
	if t.hasKey() || t.canUseIndex() || len(t.Columns) == 0 || len(t.Writable) < len(t.Columns) {
		return false, nil
	}

	err := s.exec(ctx, "SELECT DISTINCT (NULL::"+quoteRelation(t.Name)+").*")
	if hasState(err, stateNoOperator) {
		return false, nil
	}
	if hasState(err, stateNoPrivilege) {
		return true, nil // it is refused for that
	}
	return true, err
}

// sortTables decides how each table of the sending side arrives, and refuses those that cannot.
func (l *link) sortTables(ctx context.Context) error {
	all, err := l.from.listTables(ctx)
	if err != nil {
		return err
	}
	l.replicated, l.unreplicated = nil, nil
	var keyless, incomparable, generated []string
	for _, t := range all {
		canCompare, err := l.from.canCompareRows(ctx, t)
		if err != nil {
			return err
		}
		switch how := chooseTransfer(t, canCompare, l.Keyless); {
		case how == replicated:
			l.replicated = append(l.replicated, t)
		case how == unreplicated:
			l.unreplicated = append(l.unreplicated, t)
		case canCompare:
			keyless = append(keyless, t.Name)
		case len(t.Key) > 0 && t.RejectsFull:
			generated = append(generated, t.Name)
		default:
			incomparable = append(incomparable, t.Name)
		}
	}
	const broken = " have no key, so that publishing them would break their UPDATE and DELETE"
	tables := "tables of " + l.database
	l.refuseNamed("", tables+broken, keyless, advice.Say("give each table a primary key; or add -e keyless=full for "+
		"REPLICA "+
		"IDENTITY FULL, or -e keyless=copy to copy such tables during the outage"))
	l.refuseNamed("", tables+broken+", and a column that REPLICA IDENTITY FULL cannot compare", incomparable,
		advice.Say("give each table a primary key; or add -e keyless=full,copy, which copies these during the outage"))
	l.refuseNamed("", tables+" have a generated column and REPLICA IDENTITY FULL, under which PostgreSQL 18 rejects "+
		"their updates", generated, advice.Say("run ALTER TABLE ... REPLICA IDENTITY DEFAULT on the source; or add "+
		"-e keyless=full,copy, which copies these during the outage"))
	l.refuseNamed("", "row-level security hides rows of "+l.database+" from "+l.Source.User,
		listNames(filter(all, func(t table) bool { return t.HasPolicy && (t.Owner == "" || t.IsOfService) })),
		advice.Say("on the source: ALTER ROLE "+quote.Identifier(l.Source.User)+" BYPASSRLS"))
	l.refuseNamed("", tables+" have triggers that would fire on both sides (ENABLE ALWAYS or REPLICA)",
		listNames(filter(all, func(t table) bool { return t.FiresOnReplica })),
		advice.Say("until the import ends: ALTER TABLE ... ENABLE TRIGGER ..."))
	return nil
}

func (l *link) readReceived(ctx context.Context) error {
	all, err := l.to.listTables(ctx)
	l.received = tablesByName{}
	for _, t := range all {
		l.received[t.Name] = t
	}
	return err
}

// matchTables refuses if the receiving side lacks a table or has other columns, which no override accepts.
func (l *link) matchTables(ctx context.Context) error {
	if err := l.readReceived(ctx); err != nil {
		return err
	}
	if err := l.matchExtensionTables(ctx); err != nil {
		return err
	}
	different := filter(slices.Concat(l.replicated, l.unreplicated), func(t table) bool {
		other, has := l.received[t.Name]
		return !has || t.Extension == "" && (other.Types != t.Types || !slices.Equal(other.Columns, t.Columns))
	})
	l.refuseNamed("", "tables of "+l.database+" are missing on "+l.to.name+", or have other columns there",
		listNames(different), l.adviseSchemaChange())
	l.requireColumnOrder(different)
	return nil
}

// ensureIdentity gives a table a replica identity if it has none. The receiving side needs the same one to find the
// rows, and for the user's own publications, so it gets it first.
func (l *link) ensureIdentity(ctx context.Context, t table) error {
	if t.hasKey() || t.Identity == identityFull {
		return nil
	}
	received := l.received[t.Name]
	if received.Identity == identityFull {
		return l.from.setIdentity(ctx, t, "FULL")
	}
	identity := "FULL"
	if t.canUseIndex() {
		identity = "USING INDEX " + quote.Identifier(t.Index.Name)
	}
	if err := l.to.setIdentity(ctx, received, identity); err != nil {
		return err
	}
	return l.from.setIdentity(ctx, t, identity)
}

// setIdentity also records how to undo the change.
func (s *session) setIdentity(ctx context.Context, t table, identity string) error {
	alter, former := "ALTER TABLE ONLY "+quoteRelation(t.Name)+" REPLICA IDENTITY ", "DEFAULT"
	if t.Identity == "n" {
		former = "NOTHING"
	} else if t.Identity == "i" && t.hasKey() {
		return s.execYielding(ctx, alter+identity) // an interrupted run has recorded it
	}
	return s.execYielding(ctx, alter+identity, factIdentity.formatStore(facts{t.Name: alter + former}))
}

// formatEmpty returns the statements that delete the user's rows of a table, and of no other one.
func (t table) formatEmpty() string {
	remove := "DELETE FROM ONLY " + quoteRelation(t.Name) + " " + t.Condition
	switch {
	case t.HasTriggers: // also those of foreign keys, which forbid TRUNCATE and could cascade
		return "SET LOCAL session_replication_role TO replica; " + remove
	case t.Extension != "":
		return remove
	}
	return "TRUNCATE ONLY " + quoteRelation(t.Name)
}
