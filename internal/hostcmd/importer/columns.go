package importer

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
)

// A table that inherits gets its parents' columns first. So a dump changes its order if a parent has got a column
// later. A first parent that has all columns in the right order keeps it, and is dropped at once.

const orderingParent = "pgrun_import.ordered"

// orderedTable has the statements around the creation of a table.
type orderedTable struct{ OID, Before, After string }

// selectOrderedTables gives each column what PostgreSQL demands to be equal in all parents. Before version 16, a
// child's own generated column must not be generated in a parent.
const selectOrderedTables = `WITH columns AS (SELECT a.* FROM pg_catalog.pg_attribute a
  WHERE attnum OPERATOR(pg_catalog.>) 0 AND NOT attisdropped),
orders AS (SELECT attrelid AS id, pg_catalog.concat(pg_catalog.string_agg(pg_catalog.quote_ident(attname), ','
  ORDER BY attnum), ',') AS list FROM columns
  WHERE attrelid OPERATOR(pg_catalog.=) ANY (SELECT inhrelid FROM pg_catalog.pg_inherits UNION SELECT inhparent
    FROM pg_catalog.pg_inherits) GROUP BY 1),
children AS (SELECT inhrelid AS id FROM pg_catalog.pg_inherits JOIN orders c
  ON c.id OPERATOR(pg_catalog.=) inhrelid JOIN orders p ON p.id OPERATOR(pg_catalog.=) inhparent
  GROUP BY 1 HAVING pg_catalog.count(*) OPERATOR(pg_catalog.>) 1
    OR NOT pg_catalog.bool_and(pg_catalog.starts_with(c.list, p.list)))
SELECT id AS oid, pg_catalog.format('ALTER TABLE %s NO INHERIT $parent; DROP TABLE $parent',
  id::pg_catalog.regclass) AS after,
  pg_catalog.format('CREATE TABLE $parent (%s); %s', pg_catalog.string_agg(pg_catalog.concat_ws(' ',
    pg_catalog.quote_ident(a.attname), pg_catalog.format_type(a.atttypid, a.atttypmod),
    (SELECT pg_catalog.format('COLLATE %s.%I', collnamespace::pg_catalog.regnamespace, collname)
      FROM pg_catalog.pg_collation k WHERE k.oid OPERATOR(pg_catalog.=) a.attcollation),
    (SELECT pg_catalog.format('GENERATED ALWAYS AS (%s) %s', pg_catalog.pg_get_expr(adbin, adrelid), CASE
      WHEN a.attgenerated OPERATOR(pg_catalog.=) 's' THEN 'STORED' END)
      FROM pg_catalog.pg_attrdef WHERE a.attgenerated OPERATOR(pg_catalog.<>) ''
      AND (p.attgenerated OPERATOR(pg_catalog.<>) '' OR $major OPERATOR(pg_catalog.>=) 16)
        AND adrelid OPERATOR(pg_catalog.=) coalesce(p.attrelid, id)
      AND adnum OPERATOR(pg_catalog.=) coalesce(p.attnum, a.attnum))), ', ' ORDER BY a.attnum),
    pg_catalog.string_agg(pg_catalog.format('ALTER TABLE $parent ALTER %I SET STORAGE %s;', a.attname,
      ('{PLAIN,EXTERNAL,MAIN,EXTENDED}'::pg_catalog.text[])[pg_catalog.strpos('pemx',
      p.attstorage::pg_catalog.text)]), ' ') FILTER (WHERE p.attnum OPERATOR(pg_catalog.>) 0)) AS before
FROM children JOIN pg_catalog.pg_class c ON c.oid OPERATOR(pg_catalog.=) id
  AND relkind OPERATOR(pg_catalog.=) 'r' AND NOT relispartition JOIN columns a ON a.attrelid OPERATOR(pg_catalog.=) id
  LEFT JOIN LATERAL (SELECT o.* FROM pg_catalog.pg_inherits JOIN pg_catalog.pg_attribute o
    ON o.attrelid OPERATOR(pg_catalog.=) inhparent AND o.attname OPERATOR(pg_catalog.=) a.attname
    WHERE inhrelid OPERATOR(pg_catalog.=) id ORDER BY inhseqno LIMIT 1) p ON true
GROUP BY id`

// quoteAll has the source print names that every version reads alike, until the transaction ends.
const quoteAll = "BEGIN; SET LOCAL quote_all_identifiers TO on"

// queryQuoted is like queryRows, with quoteAll.
func queryQuoted[Row orderedTable | function](ctx context.Context, s *session, query string) ([]Row, error) {
	if err := s.exec(ctx, quoteAll); err != nil {
		return nil, err
	}
	rows, err := queryRows[Row](ctx, s, query)
	if err != nil {
		return nil, err
	}
	return rows, s.exec(ctx, "COMMIT")
}

// keepColumnOrder returns entries that create each table with the source's order of columns.
func (l *link) keepColumnOrder(ctx context.Context, entries dump.Entries) (dump.Entries, error) {
	tables, err := queryQuoted[orderedTable](ctx, l.source,
		strings.NewReplacer("$parent", orderingParent, "$major", strconv.Itoa(l.Major)).Replace(selectOrderedTables))
	byOID := map[string]orderedTable{}
	for _, t := range tables {
		byOID[t.OID] = t
	}
	const inherits = "\n)\nINHERITS ("
	entries = slices.Clone(entries)
	for i, e := range entries {
		if t, is := byOID[e.OID]; is && e.Type == "TABLE" && strings.Contains(e.Definition, inherits) {
			entries[i].Definition = t.Before + strings.Replace(e.Definition, inherits, inherits+orderingParent+", ", 1) +
				"\n" + t.After + ";"
		}
	}
	return entries, err
}

// requireColumnOrder leaves out the tables that are refused already.
func (l *link) requireColumnOrder(refused []table) {
	reordered := listNames(filter(slices.Concat(l.replicated, l.unreplicated), func(t table) bool {
		other, has := l.received[t.Name]
		return has && t.Extension == "" && t.Order != other.Order && l.name == Forward
	}))
	l.requireAccepted("column-order",
		"tables of "+l.database+" have their columns in another order in the new cluster, which changes "+
			"SELECT * and an INSERT without column names", withoutDetails(subtract(reordered, listNames(refused))),
		advice.Format("run `pgrun import-undo.yml`, and import again"))
}
