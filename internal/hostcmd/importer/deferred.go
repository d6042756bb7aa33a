package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/parallelism"
	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
	"github.com/pgrun/pgrun/modules/quote"
)

// factDeferred has the work that the receiving side needs once its rows have arrived. Each name is a statement, apart
// from deferredEntries.
const factDeferred factKind = "deferred"

// deferredEntries stands for the source's indexes and constraints that the copy lacks. They are not stored, so that one
// which fails can be dropped on the source.
const deferredEntries = "entries"

// reloadSteps are the statements around a load into tables that have their indexes and constraints already. Old rows
// may violate a constraint that is NOT VALID, and an extension's index, such as IVFFlat, is trained on the rows.
type reloadSteps struct{ DropConstraints, AddConstraints, Reindex []string }

const selectReloadSteps = `WITH tables AS (SELECT pg_catalog.unnest($tables)::pg_catalog.regclass AS oid),
checks AS (SELECT k.oid, conname, CASE WHEN contypid OPERATOR(pg_catalog.=) 0 THEN 'TABLE' ELSE 'DOMAIN' END AS kind,
    CASE WHEN contypid OPERATOR(pg_catalog.=) 0 THEN conrelid::pg_catalog.regclass::pg_catalog.text
      ELSE contypid::pg_catalog.regtype::pg_catalog.text END AS parent
  FROM pg_catalog.pg_constraint k WHERE contype OPERATOR(pg_catalog.=) ANY ('{c,n}') AND NOT convalidated
    AND coninhcount OPERATOR(pg_catalog.=) 0 AND (conname OPERATOR(pg_catalog.=) ANY (SELECT conname
        FROM pg_catalog.pg_constraint JOIN tables t ON t.oid OPERATOR(pg_catalog.=) conrelid WHERE NOT convalidated)
      OR contypid OPERATOR(pg_catalog.=) ANY (SELECT atttypid FROM pg_catalog.pg_attribute
        JOIN tables t ON t.oid OPERATOR(pg_catalog.=) attrelid WHERE NOT attisdropped)))
SELECT ARRAY(SELECT pg_catalog.format('ALTER %s %s DROP CONSTRAINT %I', kind, parent, conname) FROM checks)
    AS dropConstraints,
  ARRAY(SELECT pg_catalog.format('ALTER %s %s ADD CONSTRAINT %I %s; COMMENT ON CONSTRAINT %3$I ON %5$s %2$s IS %6$L',
    kind, parent, conname, pg_catalog.pg_get_constraintdef(oid), pg_catalog.replace(kind, 'TABLE', ''),
    pg_catalog.obj_description(oid, 'pg_constraint')) FROM checks) AS addConstraints,
  ARRAY(SELECT pg_catalog.format('REINDEX INDEX %s', indexrelid::pg_catalog.regclass) FROM pg_catalog.pg_index
    JOIN tables t ON t.oid OPERATOR(pg_catalog.=) indrelid
    JOIN pg_catalog.pg_class c ON c.oid OPERATOR(pg_catalog.=) indexrelid WHERE relam OPERATOR(pg_catalog.>=) 16384)
    AS reindex`

func (s *session) planReload(ctx context.Context, tables []string) (reloadSteps, error) {
	return queryRow[reloadSteps](ctx, s, strings.Replace(selectReloadSteps, "$tables", literals(tables), 1))
}

func formatDeferred(statements ...string) string {
	work := facts{}
	for _, statement := range statements {
		work[statement] = ""
	}
	return factDeferred.formatStore(work)
}

// formatStart returns the statements that drop the constraints, and store the rest for completeCopy.
func (r reloadSteps) formatStart() string {
	return strings.Join(append(r.DropConstraints, formatDeferred(append(r.AddConstraints, r.Reindex...)...)), ";\n")
}

// prepareReload makes tables ready for a subscription's copy.
func (l *link) prepareReload(ctx context.Context, tables []string) error {
	steps, err := l.to.planReload(ctx, tables)
	if err != nil {
		return err
	}
	if l.name == Reverse { // the source can be opened at any time, so it must never lack a constraint
		steps.DropConstraints, steps.AddConstraints = nil, nil
	}
	return l.to.exec(ctx, steps.formatStart())
}

// completeCopy returns once the tables that are being copied have their rows, indexes and constraints.
func (l *link) completeCopy(ctx context.Context) error {
	if err := l.awaitTables(ctx); err != nil {
		return err
	}
	work, err := l.to.readFacts(ctx, factDeferred)
	if len(work) == 0 {
		return err
	}
	if err := l.reloadUnreplicatedTables(ctx); err != nil {
		return err
	}
	// The subscription would wait for each build's lock, and lose its connection meanwhile.
	if err := l.alterSubscription(ctx, "DISABLE"); err != nil {
		return err
	}
	err = l.runDeferred(ctx, work)
	if err := errors.Join(err, l.alterSubscription(context.WithoutCancel(ctx), "ENABLE")); err != nil {
		return err
	}
	return l.copyNewTables(ctx)
}

// copyNewTables reads the schema again, to which a migration on both sides may have added tables during the copy.
func (l *link) copyNewTables(ctx context.Context) error {
	known := listNames(l.replicated)
	if err := l.checkSchema(ctx); err != nil {
		return err
	}
	if len(l.reply.Obstacles) > 0 || len(subtract(listNames(l.replicated), known)) == 0 {
		return nil
	}
	if err := l.resubscribe(ctx); err != nil {
		return err
	}
	return l.completeCopy(ctx)
}

func (l *link) runDeferred(ctx context.Context, work facts) error {
	for i, name := range slices.Sorted(maps.Keys(work)) {
		l.progress.set(gauge.Reading{What: "indexes and constraints of " + l.database, Unit: "objects", Done: int64(i),
			Total: int64(len(work))})
		statements := []string{factDeferred.formatDelete() + " AND name OPERATOR(pg_catalog.=) " + quote.Literal(name)}
		if name != deferredEntries {
			statements = append(statements, restoreSettings, unlessGone(name))
		} else if err := l.restoreDeferred(ctx); err != nil {
			return err
		}
		if err := l.to.exec(ctx, statements...); err != nil {
			return fmt.Errorf("%.200s: %w", name, err)
		}
	}
	return nil
}

// splitDeferred returns the source's indexes and constraints that the copy lacks, and its other entries.
func splitDeferred(source, local dump.Entries) (missing, others dump.Entries) {
	exists := map[string]bool{}
	for _, e := range local {
		exists[e.String()] = true
	}
	return source.Partition(func(e dump.Entry) bool { return e.CanBeDeferred() && !exists[e.String()] })
}

func (l *link) restoreDeferred(ctx context.Context) error {
	source, local, err := l.dumpBoth(ctx)
	if err != nil {
		return err
	}
	r, err := l.newRestorer(ctx, source)
	if err != nil {
		return err
	}
	missing, _ := splitDeferred(source, local)
	// A constraint locks its table against other builds, so it waits until those have ended.
	for _, kind := range []string{"INDEX", "CONSTRAINT"} {
		var builds dump.Entries
		builds, missing = missing.Partition(func(e dump.Entry) bool {
			return e.Type == kind && !strings.HasSuffix(e.Definition, " NOT VALID;")
		})
		if err := r.buildIndexes(ctx, strings.ToLower(kind)+" builds of "+l.database, builds); err != nil {
			return err
		}
	}
	if err := r.restoreAll(ctx, missing); err != nil {
		return err
	}
	if len(r.failures) == 0 {
		return l.recordBaseline(ctx, source, dump.Entry.CanBeDeferred)
	}
	// An index may belong to a table or a column that the source has got during the copy.
	if err := l.compareSchemas(ctx); err != nil {
		return err
	}
	if len(l.reply.Obstacles) == 0 {
		r.reportFailures()
	}
	return errObstructed
}

// maxBuilds limits the memory, of which each build may take maintenance_work_mem. Each also has parallel workers.
const maxBuilds = 4

// buildIndexes restores entries in parallel, those of the largest tables first.
func (r *restorer) buildIndexes(ctx context.Context, what string, builds dump.Entries) error {
	measure := r.newSizer()
	slices.SortStableFunc(builds, func(a, b dump.Entry) int { return cmp.Compare(measure(b), measure(a)) })
	reading, queue := gauge.Reading{What: what, Unit: gauge.Bytes}, make(chan dump.Entry, len(builds))
	for _, e := range builds {
		reading.Total += measure(e)
		queue <- e
	}
	close(queue)
	r.progress.set(reading)
	var mu sync.Mutex
	record := func(e dump.Entry, err error) error {
		mu.Lock()
		defer mu.Unlock()
		reading.Done += measure(e)
		r.progress.set(reading)
		return r.recordOutcome(e, err)
	}
	group, ctx := errgroup.WithContext(ctx)
	for range min(parallelism.ForIdleHost(runtime.NumCPU()), maxBuilds) {
		group.Go(func() error {
			s := r.describeSession()
			defer s.close(ctx)
			for e := range queue {
				if err := record(e, s.restoreEntry(ctx, e)); err != nil {
					return fmt.Errorf("%s: %w", e, err)
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// newSizer returns a function for the bytes that the build of an index reads. That is at least a page.
func (r *restorer) newSizer() func(dump.Entry) int64 {
	byOID, byID := map[string]int64{}, map[string]int64{}
	for _, t := range slices.Concat(r.replicated, r.unreplicated) {
		byOID[t.OID] = t.Bytes
	}
	for _, e := range r.all {
		byID[e.ID] = byOID[e.OID]
	}
	return func(e dump.Entry) int64 {
		size := int64(8 << 10)
		for _, id := range e.Needs {
			size = max(size, byID[id])
		}
		return size
	}
}
