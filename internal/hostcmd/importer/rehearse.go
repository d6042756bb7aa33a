package importer

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
	"github.com/pgrun/pgrun/modules/quote"
)

// rehearse is a preflight check that also imports the schemas and some rows into a scratch server. It changes neither
// the source nor the new cluster. It goes on after an obstacle, so that one run names all of them.
func (t *task) rehearse(ctx context.Context) error {
	t.isReadOnly = true
	if err := t.runPreflight(ctx); err != nil {
		return err
	}
	return t.withScratchServer(ctx, func(ctx context.Context) error {
		if err := t.copyRoles(ctx); err != nil {
			return err
		}
		return t.forAll((*link).rehearseDatabase)(ctx)
	})
}

func (l *link) rehearseDatabase(ctx context.Context) error {
	if l.sourceSchema == nil {
		l.warn(l.database + " was not rehearsed, since its schema could not be read: the next run may find more")
		return nil
	}
	l.local = l.keep(l.describeLocal(l.database))
	l.to = l.local
	defer l.local.close(ctx)
	err := l.createDatabase(ctx, l.sourceSchema.Database)
	if rejection := findRejection(err); rejection != nil {
		l.refuse("the database "+l.database+" cannot be created: "+describeRejection(rejection),
			advice.Say("provide what it needs on the new hosts, or choose other databases with -e databases"))
		return nil
	}
	if err != nil {
		return err
	}
	r, deferred, err := l.restoreBeforeRows(ctx, l.sourceSchema.Objects)
	if err != nil {
		return err
	}
	defer r.reportFailures()
	restoreDeferred := func(ctx context.Context) error { return r.restoreAll(ctx, deferred) }
	for _, do := range []step{l.compareExtensions, l.copyBuiltIns, l.loadSamples, restoreDeferred, l.tryFunctions,
		l.checkFunctions, r.tryViews, l.tryPublishing, l.copyAccess} {
		if err := do(ctx); err != nil {
			return err
		}
	}
	_, err = l.listSequences(ctx)
	return err
}

// tryPublishing runs the import's first statements on the source, where they fire its event triggers.
func (l *link) tryPublishing(ctx context.Context) error {
	if has, err := l.source.queryBool(ctx, selectHasSchema); has { // the preflight check has refused that
		return err
	}
	err := l.source.exec(ctx, "BEGIN READ WRITE", createSchema, "CREATE PUBLICATION "+l.name+" FOR TABLE "+l.markers(),
		"ROLLBACK")
	rejection := findRejection(err)
	if rejection == nil {
		return err
	}
	l.refuse("the source rejects the import's schema or publication in "+l.database+": "+describeRejection(rejection),
		adviseOnRejection(rejection, advice.Say("on the source, grant "+l.Source.User+" what it lacks; or, if the "+
			"function belongs "+
			"to an event trigger, run ALTER EVENT TRIGGER ... DISABLE until the import ends")))
	return nil
}

func (l *link) compareExtensions(ctx context.Context) error {
	updated, err := l.listUpdatedExtensions(ctx)
	l.warnNamed("extensions of "+l.database+" change their versions", updated.listValues())
	return err
}

// loadSamples leaves out the tables that have been refused already.
func (l *link) loadSamples(ctx context.Context) error {
	tables, err := l.source.listTables(ctx)
	if err != nil {
		return err
	}
	if err := l.readReceived(ctx); err != nil {
		return err
	}
	if err := l.matchExtensionTables(ctx); err != nil {
		return err
	}
	tables = filter(tables, func(t table) bool {
		return l.received[t.Name].Name != "" && !t.HasPolicy && !t.FiresOnReplica && t.Extension == ""
	})
	tables = append(tables, filter(l.unreplicated, func(t table) bool { return t.Extension != "" })...)
	l.requireColumnOrder(nil)
	for i, t := range tables {
		l.progress.set(gauge.Reading{What: "sample rows of " + l.database, Unit: "tables", Done: int64(i),
			Total: int64(len(tables))})
		load := l.loadSample
		if t.Extension != "" {
			load = l.reloadTable
		}
		err := load(ctx, t)
		if rejection := findRejection(err); rejection != nil {
			l.source.close(ctx) // either may be in a transaction
			l.local.close(ctx)
			l.refuseRows(t, rejection)
		} else if err != nil {
			return fmt.Errorf("%s: %w", t.Name, err)
		}
	}
	return nil
}

// IgnoreSamples is the value of -e ignore for rows that may load once the other tables are complete.
const IgnoreSamples = "samples"

// dependsOnData reports whether a statement might have succeeded with other rows in the database.
func dependsOnData(err *pgconn.PgError) bool {
	return slices.Contains([]string{"21", "22", "23", "55", "57", "P0"}, err.Code[:2])
}

func (l *link) refuseRows(t table, err *pgconn.PgError) {
	what := "the rows of " + t.Name + " in " + l.database + " cannot be loaded: " + describeRejection(err)
	const fix = "change the rows or the table on the source"
	switch {
	case t.Extension != "":
		l.refuse(what, advice.Say(adviseOnExtension(t.Extension)))
	case dependsOnData(err):
		l.refuseUnless(IgnoreSamples, what, advice.Say(fix+". A CHECK constraint that reads other tables, or that old "+
			"rows violate, "+
			"does not hold up the copy if you drop it and add it again as NOT VALID"))
	default:
		l.refuse(what, adviseOnRejection(err, advice.Say(fix)))
	}
}

// A sample has up to maxSampleRows from the beginning of a table, and as many from all over it. It has fewer if they
// would exceed maxSampleBytes.
const (
	maxSampleRows  = 100
	maxSampleBytes = 1 << 20
)

// formatSample returns a query for the addresses of the sample's rows.
func (t table) formatSample() string {
	size := float64(max(t.Bytes, 1))
	count := maxSampleRows
	if t.Rows > 0 {
		count = int(min(maxSampleRows, 1+maxSampleBytes*t.Rows/size))
	}
	rows, limit := "(SELECT ctid FROM ONLY "+quoteRelation(t.Name), " LIMIT "+strconv.Itoa(count)+")"
	pages := fmt.Sprintf(" TABLESAMPLE pg_catalog.system (%g)", min(100, 100*maxSampleBytes/size))
	return "SELECT ARRAY(" + rows + limit + " UNION " + rows + pages + " ORDER BY pg_catalog.random()" + limit + ")"
}

// loadSample copies some rows as a subscription does, and compares each column as the verification will.
func (l *link) loadSample(ctx context.Context, t table) error {
	addresses, err := l.source.queryValue(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ; "+t.formatSample())
	if err != nil {
		return err
	}
	if addresses == "{}" || len(t.Writable) == 0 {
		return l.source.exec(ctx, "COMMIT")
	}
	t.Condition = "WHERE ctid OPERATOR(pg_catalog.=) ANY (" + quote.Literal(addresses) + "::pg_catalog.tid[])"
	sent, err := l.source.queryList(ctx, t.formatColumnSums()+t.Condition, useDefaults)
	if err != nil {
		return err
	}
	if err := l.local.exec(ctx, "BEGIN", restoreSettings); err != nil {
		return err
	}
	if err := l.streamRows(ctx, t, t.Writable); err != nil {
		return err
	}
	received, err := l.local.queryList(ctx, "COMMIT", t.formatColumnSums())
	if err != nil {
		return err
	}
	different := filter(t.Columns, func(name string) bool {
		at := slices.Index(t.Columns, name)
		return sent[at] != received[at]
	})
	if err := l.source.exec(ctx, "COMMIT"); err != nil {
		return err
	}
	return l.refuseColumns(ctx, t, different)
}

func (t table) formatColumnSums() string {
	sums := lists.Map(t.Columns, func(column string) string {
		return "pg_catalog.sum(" + formatHash([]string{column}) + ")"
	})
	return "SELECT pg_catalog.unnest(ARRAY[" + strings.Join(sums, ", ") + "]) FROM ONLY " + quoteRelation(t.Name) + " "
}

func (l *link) refuseColumns(ctx context.Context, t table, different []string) error {
	columns, generated := "columns of "+t.Name+" in "+l.database, subtract(different, t.Writable)
	l.refuseNamed("", columns+" have other values after they were copied as text", subtract(different, generated),
		advice.Say("give the new cluster the source's lc_monetary if the type is money; otherwise change the type on the "+
			"source"))
	if len(generated) == 0 {
		return nil
	}
	fix, err := l.adviseRecomputing(ctx, t)
	l.refuseNamed("", "generated "+columns+" would get other values, since their expressions give other results than "+
		"when the rows were written", generated, advice.Say(fix))
	return err
}

// adviseRecomputing assigns the columns that the expressions read, since PostgreSQL computes nothing otherwise.
func (l *link) adviseRecomputing(ctx context.Context, t table) (string, error) {
	assignments, err := l.from.queryList(ctx, `SELECT pg_catalog.format('%I = %1$I', attname)
FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_attrdef ON adrelid OPERATOR(pg_catalog.=) attrelid
WHERE attrelid OPERATOR(pg_catalog.=) `+quote.Literal(t.OID)+`
  AND adbin::pg_catalog.text OPERATOR(pg_catalog.~) pg_catalog.concat(':varattno ', attnum, ' ')`)
	statement := "UPDATE " + quoteRelation(t.Name) + " SET " + joinNames(assignments)
	return "compute them again on " + l.from.name + ": " + statement, err
}

// selectFunctionCalls returns the statements that call each function of selectUnpinned with NULL arguments.
const selectFunctionCalls = `SELECT pg_catalog.format('ALTER FUNCTION %s CALLED ON NULL INPUT; SELECT %s.%I(%s)',
  oid::pg_catalog.regprocedure, pronamespace::pg_catalog.regnamespace, proname,
  (SELECT pg_catalog.string_agg(pg_catalog.format('NULL::%s', type::pg_catalog.regtype), ', ')
    FROM pg_catalog.unnest(proargtypes) type))
FROM pg_catalog.pg_proc WHERE oid OPERATOR(pg_catalog.=) ANY (` + selectUnpinned + ")"

// tryFunctions calls what a subscription runs for each row, since an empty table has no sample that would.
func (l *link) tryFunctions(ctx context.Context) error {
	calls, err := l.local.queryList(ctx, selectFunctionCalls)
	if err != nil {
		return err
	}
	for _, call := range calls {
		err := l.local.exec(ctx, "BEGIN", restoreSettings, "SET LOCAL statement_timeout TO '5s'", call, "ROLLBACK")
		l.progress.beat()
		rejection := findRejection(err)
		if rejection == nil {
			if err != nil {
				return err
			}
			continue
		}
		why := describeRejection(rejection)
		isReported := slices.ContainsFunc(l.reply.Obstacles, func(o Obstacle) bool {
			return strings.Contains(o.What, " "+l.database+" ") && strings.HasSuffix(o.What, why)
		})
		if fix := adviseOnRejection(rejection, nil); isUndefined(rejection) && len(fix) > 0 && !isReported {
			l.refuseUnless(IgnoreSamples, "new rows of "+l.database+" would stop the replication: "+why, fix)
		}
	}
	return nil
}

// tryViews refreshes the materialized views. With only some rows, an error in the data proves nothing, and a view that
// takes long has passed its planning.
func (r *restorer) tryViews(ctx context.Context) error {
	views, err := r.listViews(ctx)
	if err != nil {
		return err
	}
	var untried []string
	for _, v := range views {
		err := r.runEach(ctx, "materialized view "+v.Name,
			[]string{"SET LOCAL statement_timeout TO '10s'; " + v.formatRefresh()})
		at := slices.IndexFunc(r.all, func(e dump.Entry) bool { return e.OID == v.OID && e.Type == "MATERIALIZED VIEW" })
		switch rejection := findRejection(err); {
		case err == nil:
		case rejection == nil:
			return err
		case at < 0, dependsOnData(rejection):
			untried = append(untried, v.Name+" ("+describeRejection(rejection)+")")
		default:
			r.failures = append(r.failures, restoreFailure{r.all[at], rejection})
		}
	}
	r.warnNamed("materialized views of "+r.database+" could not be tried with a sample of the rows", untried)
	return nil
}
