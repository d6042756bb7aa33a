package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
)

// copyAll brings the receiving side up to date, and verifies it.
func (t *task) copyAll(ctx context.Context) error {
	if !t.IsReverse {
		if err := t.copyRoles(ctx); err != nil {
			return err
		}
		if err := t.forAll((*link).copySchema, (*link).copyBuiltIns)(ctx); err != nil {
			return err
		}
	}
	if err := t.forAll((*link).checkSchema, (*link).repairFormat6)(ctx); err != nil {
		return err
	}
	began := time.Now()
	if err := t.forAll((*link).subscribe, (*link).completeCopy)(ctx); err != nil {
		return err
	}
	t.reply.CopyTime = time.Since(began)
	return t.forAll((*link).verifyTables, (*link).copyUnreplicated, (*link).analyzeTables, (*link).refreshViews,
		(*link).copyAccess, (*link).recordFingerprint)(ctx)
}

// checkSchema reads the tables of both sides, and refuses if the schemas differ.
func (l *link) checkSchema(ctx context.Context) error {
	lacksOwners, err := l.refuseOwners(ctx)
	if err != nil {
		return err
	}
	if lacksOwners { // of a new table, on which pg_dump would fail
		return errObstructed
	}
	l.fingerprint, err = l.readFingerprint(ctx)
	if err != nil {
		return err
	}
	if err := l.sortTables(ctx); err != nil {
		return err
	}
	if err := l.matchTables(ctx); err != nil {
		return err
	}
	return l.compareSchemas(ctx)
}

// runEach runs statements on the receiving side. They run the owners' functions, as the
// owners, and those may rely on the usual search path.
func (l *link) runEach(ctx context.Context, what string, statements []string) error {
	for i, statement := range statements {
		l.progress.set(gauge.Reading{What: what + " of " + l.database, Unit: "objects", Done: int64(i),
			Total: int64(len(statements))})
		err := l.to.exec(ctx, `SET LOCAL search_path TO "$user", public`, "SET LOCAL row_security TO on",
			useDefaults, "SET LOCAL synchronous_commit TO off", statement)
		if err != nil {
			return fmt.Errorf("%s: %w", statement[strings.LastIndexByte(statement, '\n')+1:], err)
		}
	}
	return nil
}

// analyzeTables gives the planner statistics. Autovacuum would never analyze a partitioned table.
func (l *link) analyzeTables(ctx context.Context) error {
	if l.IsReverse {
		return nil
	}
	statements, err := l.to.queryList(ctx, "SELECT pg_catalog.format('ANALYZE %I.%I', nspname, relname) FROM "+
		userRelations+` AND relkind OPERATOR(pg_catalog.=) ANY ('{r,p}')
  AND pg_catalog.pg_stat_get_last_analyze_time(c.oid) IS NULL`)
	if err != nil {
		return err
	}
	return l.runEach(ctx, "statistics", statements)
}

// selectViews returns the populated materialized views, each after those that it reads.
const selectViews = `WITH RECURSIVE reads(view, part) AS (
  SELECT c.oid, c.oid FROM ` + userRelations + ` AND relkind OPERATOR(pg_catalog.=) 'm' AND relispopulated
  UNION SELECT view, refobjid FROM reads JOIN pg_catalog.pg_rewrite r ON ev_class OPERATOR(pg_catalog.=) part
    JOIN pg_catalog.pg_depend ON classid OPERATOR(pg_catalog.=) r.tableoid AND objid OPERATOR(pg_catalog.=) r.oid
    AND refclassid OPERATOR(pg_catalog.=) 'pg_class'::pg_catalog.regclass)
SELECT view AS oid, view::pg_catalog.regclass AS name FROM reads GROUP BY view ORDER BY pg_catalog.count(*), view`

// materializedView is one of the sending side.
type materializedView struct{ OID, Name string }

// useOwnerSettings takes those that decide a query's result from the view's database and owner. The most specific
// setting comes last.
const useOwnerSettings = `SELECT pg_catalog.set_config(name, pg_catalog.substring(c, '=(.*)'), true)
FROM pg_catalog.pg_class v, pg_catalog.pg_db_role_setting, pg_catalog.unnest(setconfig) c,
  pg_catalog.split_part(c, '=', 1) name
WHERE v.oid OPERATOR(pg_catalog.=) $view::pg_catalog.regclass
  AND setrole OPERATOR(pg_catalog.=) ANY (ARRAY[0, relowner])
  AND setdatabase OPERATOR(pg_catalog.=) ANY (ARRAY[0, ` + thisDatabase + `])
  AND (name OPERATOR(pg_catalog.~*) '^(timezone|.*style|search_path|default_text_search_config|lc_(mon|num|time).*)$'
    OR pg_catalog.strpos(name, '.') OPERATOR(pg_catalog.>) 0 AND name OPERATOR(pg_catalog.<>) ALL
      (SELECT s.name FROM pg_catalog.pg_settings s WHERE context OPERATOR(pg_catalog.<>) 'user'))
ORDER BY setrole, setdatabase;
`

func (v materializedView) formatRefresh() string {
	return strings.Replace(useOwnerSettings, "$view", literal(v.Name), 1) +
		"REFRESH MATERIALIZED VIEW " + quoteRelation(v.Name) + "; ANALYZE " + quoteRelation(v.Name)
}

// listViews returns the materialized views to refresh. The operator may have left some out.
func (l *link) listViews(ctx context.Context) ([]materializedView, error) {
	views, err := queryRows[materializedView](ctx, l.from, selectViews)
	if err != nil {
		return nil, err
	}
	received, err := l.to.queryList(ctx,
		"SELECT oid::pg_catalog.regclass FROM pg_catalog.pg_class WHERE relkind OPERATOR(pg_catalog.=) 'm'")
	received = convertAll(received, normalizeNames)
	return slices.DeleteFunc(views, func(v materializedView) bool {
		return !slices.Contains(received, normalizeNames(v.Name))
	}), err
}

// refreshViews fills the materialized views. After the first copy, only a handover needs that.
func (l *link) refreshViews(ctx context.Context) error {
	if l.IsCopied && !l.IsHandover {
		return nil
	}
	views, err := l.listViews(ctx)
	if err != nil {
		return err
	}
	statements := lists.Map(views, func(v materializedView) string { return v.formatRefresh() })
	return l.runEach(ctx, "materialized views", statements)
}
