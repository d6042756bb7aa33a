package importer

import (
	"context"
	"fmt"
	"strings"
	"time"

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
	if err := t.forAll((*link).subscribe, (*link).catchUpPastTruncates)(ctx); err != nil {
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
