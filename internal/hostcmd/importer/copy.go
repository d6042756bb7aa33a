package importer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
)

// copyAll brings the receiving side up to date, and verifies it.
func (t *task) copyAll(ctx context.Context) error {
	if !t.IsBack {
		if err := t.copyRoles(ctx); err != nil {
			return err
		}
		if err := t.forAll((*link).copySchema)(ctx); err != nil {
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
	return t.forAll((*link).verifyTables, (*link).carryAll, (*link).analyzeTables, (*link).refreshViews,
		(*link).carryAccess, (*link).recordFingerprint)(ctx)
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
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}

// analyzeTables gives the planner statistics. Autovacuum would never analyze a partitioned table.
func (l *link) analyzeTables(ctx context.Context) error {
	if l.IsBack {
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

func (v materializedView) formatRefresh() string {
	return "REFRESH MATERIALIZED VIEW " + quoteRelation(v.Name) + "; ANALYZE " + quoteRelation(v.Name)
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
	var statements []string
	for _, v := range views {
		statements = append(statements, v.formatRefresh())
	}
	return l.runEach(ctx, "materialized views", statements)
}
