package majorupgrade

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/perdatabase"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/batch"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
)

// pass is one round of ANALYZE over all databases.
type pass int

const (
	roughPass pass = iota // only tables without statistics: from PostgreSQL 18 on, pg_upgrade keeps most
	fullPass
)

// Autovacuum never analyzes a partitioned table. ANALYZE of the topmost one covers all its levels. The catalogs have
// rough statistics from initdb.
const listTables = `SELECT pg_catalog.to_json(ARRAY(SELECT oid::pg_catalog.int8 FROM pg_catalog.pg_class c
  WHERE relpersistence OPERATOR(pg_catalog.<>) 't' AND CASE WHEN relkind OPERATOR(pg_catalog.=) ANY ('{r,m}')
    THEN :'full' OR oid OPERATOR(pg_catalog.>=) 16384
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_statistic WHERE starelid OPERATOR(pg_catalog.=) c.oid)
    ELSE :'full' AND relkind OPERATOR(pg_catalog.=) 'p' AND NOT relispartition END
  ORDER BY relkind DESC, relpages DESC));
`

// There may be no synchronous replica until the upgrade is finished.
const analyzeSettings = "SET lock_timeout = 0;\nSET synchronous_commit = local;\n"

const roughSettings = "SET default_statistics_target = 1;\nSET vacuum_cost_delay = 0;\n"

// The query returns nothing for a table that was dropped meanwhile.
const analyzeTable = `SELECT pg_catalog.format('ANALYZE %%s', oid::pg_catalog.regclass) FROM pg_catalog.pg_class
WHERE oid OPERATOR(pg_catalog.=) '%d'`

// A pass is split into batches, whose ends make its gauge. Each costs a session.
const minBatchSize, maxBatches = 20, 200

// maxStandstills ends the pass over a database, since on a hung disk each batch would wait out the timeout.
const maxStandstills = 3

// analysis is a pass over one database.
type analysis struct {
	database batch.Database
	tables   []batch.OID

	mu          sync.Mutex
	failed      map[batch.OID]batch.Failure // the tables that could not be analyzed
	err         error                       // the first failure of a whole session
	standstills int
}

// run fails only if ctx ends: after a failure in one database, the others still need their statistics.
func (p pass) run(ctx context.Context, h modules.Host, databases []batch.Database, sessions int) ([]*analysis, error) {
	listed, err := perdatabase.Try(ctx, databases, func(ctx context.Context, d batch.Database) ([]batch.OID, error) {
		return batch.Query[[]batch.OID](ctx, h, d, listTables, map[string]string{"full": fmt.Sprint(p == fullPass)})
	})
	if err != nil {
		return nil, err
	}
	var done atomic.Int64
	var total int64
	analyses := make([]*analysis, len(listed))
	for i, l := range listed {
		analyses[i] = &analysis{database: databases[i], tables: l.Result, failed: map[batch.OID]batch.Failure{}, err: l.Err}
		total += int64(len(l.Result))
	}
	setup, activity := analyzeSettings, pggauge.Activity{
		What: "ANALYZE", Unit: "tables", Roles: []string{pgusers.Superuser},
		Count: func(context.Context) (int64, int64) { return done.Load(), total },
	}
	if p == roughPass {
		setup, activity.What = setup+roughSettings, "rough "+activity.What
	}
	var all errgroup.Group
	all.SetLimit(sessions)
	for _, a := range analyses {
		for _, oids := range splitIntoBatches(a.tables, sessions) {
			all.Go(func() error {
				a.analyzeBatch(ctx, h, activity, setup, oids)
				gauge.Report(ctx, gauge.Reading{
					What: activity.What, Unit: activity.Unit, Done: done.Add(int64(len(oids))), Total: total,
				})
				return ctx.Err()
			})
		}
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	return analyses, nil
}

// analyzeBatch has a watch of its own, so that a locked table does not end the other batches.
func (a *analysis) analyzeBatch(ctx context.Context, h modules.Host, activity pggauge.Activity, setup string,
	oids []batch.OID,
) {
	if a.isAbandoned() {
		return // the first standstill is reported
	}
	steps := lists.Map(oids, func(oid batch.OID) string { return batch.Generate(fmt.Sprintf(analyzeTable, oid)) })
	var failures []batch.Failure
	err := activity.Watch(ctx, h, func(ctx context.Context) (err error) {
		failures, err = batch.Batch{Setup: setup, Steps: steps}.Run(ctx, h, a.database)
		return err
	})
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, f := range failures {
		a.failed[oids[f.Step]] = f
	}
	if a.err = cmp.Or(a.err, err); isStandstill(err) {
		a.standstills++
	}
}

func (a *analysis) isAbandoned() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.standstills >= maxStandstills
}

// splitIntoBatches deals the users' tables out, so that the large ones are in different batches. The catalogs are
// quick, and share the last batch.
func splitIntoBatches(tables []batch.OID, sessions int) [][]batch.OID {
	own := lists.Filter(tables, func(oid batch.OID) bool { return oid >= firstUserOID })
	batches := make([][]batch.OID, min(max(len(own)/minBatchSize, sessions), maxBatches, len(own)))
	for i, oid := range own {
		batches[i%len(batches)] = append(batches[i%len(batches)], oid)
	}
	if catalogs := lists.Filter(tables, func(oid batch.OID) bool { return oid < firstUserOID }); catalogs != nil {
		batches = append(batches, catalogs)
	}
	return batches
}
