package majorupgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/reindex"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/batch"
	"github.com/pgrun/pgrun/roles/internal/indexcheck"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/procedure/majorupgrade/searchpath"
)

// analyzeDatabases updates the extensions, gathers the statistics that pg_upgrade does not keep, and checks the
// indexes. Clients are served meanwhile.
func (j *job) analyzeDatabases(ctx context.Context) error {
	if j.plan.Analyzed || j.isRollbackReplica() || !rest.Of(j.Host).TakesWrites(ctx, j) {
		return nil
	}
	if err := j.compareSettings(ctx); err != nil {
		return err
	}
	databases, err := batch.ListDatabases(ctx, j, j.new.Server())
	if err != nil {
		return err
	}
	update := func(ctx context.Context, h modules.Host) error {
		for _, d := range databases {
			j.updateExtensions(ctx, h, d)
		}
		return nil
	}
	gather := func(ctx context.Context, h modules.Host) error { return j.gatherStatistics(ctx, h, databases) }
	err = j.Ensure(ctx, procedure.Do("update extensions", update), procedure.Do("gather statistics", gather),
		indexcheck.Step(j.new.Server(), j.advise))
	if err != nil {
		return err
	}
	if err := j.saveAdvice(ctx); err != nil {
		return err
	}
	return j.Ensure(ctx, procedure.SaveState("procedure state: analyzed",
		func(ctx context.Context, h modules.Host) error {
			j.plan.Analyzed = true
			return j.plan.Write(ctx, h, j.Observer)
		}))
}

func (j *job) updateExtensions(ctx context.Context, h modules.Host, d batch.Database) {
	var left []error
	err := pggauge.WatchSessions(ctx, h, "update of the extensions in "+d.Name, func(ctx context.Context) error {
		left = objects.UpdateExtensions(ctx, h, d.Server, d.Name)
		return ctx.Err()
	})
	if err != nil {
		left = append(left, err)
	}
	for _, why := range left {
		j.advise("an extension was not updated and keeps its version: %v", why)
	}
}

// gatherStatistics analyzes table by table, because vacuumdb stops at the first error. All databases get rough
// statistics first. What fails then fails in the last pass too, which reports it.
func (j *job) gatherStatistics(ctx context.Context, h modules.Host, databases []batch.Database) error {
	for _, d := range databases {
		_, _ = j.analyzeTables(ctx, h, d, roughPass)
	}
	for _, d := range databases {
		failed, err := j.analyzeTables(ctx, h, d, fullPass)
		if err == nil && len(failed) > 0 {
			err = j.warnOfUnanalyzed(ctx, h, d, failed)
		}
		if err != nil {
			j.advise("tables may have no statistics, so queries may be slow: run `ANALYZE` in the database %s: %v",
				d.Name, err)
		}
	}
	return ctx.Err()
}

// pass is one round of ANALYZE over a database.
type pass int

const (
	roughPass pass = iota // only tables without statistics: from PostgreSQL 18 on, pg_upgrade keeps most
	fullPass
)

// Autovacuum never analyzes a partitioned table. ANALYZE of the topmost one covers all its levels.
const listTables = `SELECT pg_catalog.to_json(ARRAY(SELECT oid::pg_catalog.int8 FROM pg_catalog.pg_class c
  WHERE relpersistence OPERATOR(pg_catalog.<>) 't' AND CASE WHEN relkind OPERATOR(pg_catalog.=) ANY ('{r,m}')
    THEN :'full' OR NOT EXISTS (SELECT FROM pg_catalog.pg_statistic WHERE starelid OPERATOR(pg_catalog.=) c.oid)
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

// maxStandstills ends a pass, since on a hung disk each batch would wait out the timeout.
const maxStandstills = 3

// analyzeTables returns the errors of the tables that could not be analyzed.
func (j *job) analyzeTables(ctx context.Context, h modules.Host, d batch.Database, p pass,
) (map[batch.OID]batch.Failure, error) {
	tables, err := batch.Query[[]batch.OID](ctx, h, d, listTables, map[string]string{"full": fmt.Sprint(p == fullPass)})
	if err != nil {
		return nil, err
	}
	var done, standstills atomic.Int64
	setup, activity := analyzeSettings, pggauge.Activity{
		What: "ANALYZE of " + d.Name, Unit: "tables", Roles: []string{pgusers.Superuser},
		Count: func(context.Context) (int64, int64) { return done.Load(), int64(len(tables)) },
	}
	if p == roughPass {
		setup, activity.What = setup+roughSettings, "rough "+activity.What
	}
	sessions := min(max(j.Facts.CPUs/2, 1), 4)
	batches := min(max(len(tables)/minBatchSize, sessions), maxBatches)
	failures := make([][]batch.Failure, batches)
	var all errgroup.Group
	all.SetLimit(sessions)
	for first := range min(batches, len(tables)) {
		b := batch.Batch{Setup: setup}
		for i := first; i < len(tables); i += batches {
			b.Steps = append(b.Steps, batch.Generate(fmt.Sprintf(analyzeTable, tables[i])))
		}
		all.Go(func() error { // with a watch of its own, so that a locked table does not end the other batches
			if standstills.Load() >= maxStandstills {
				return nil // the first one is reported
			}
			err := activity.Watch(ctx, h, func(ctx context.Context) (err error) {
				failures[first], err = b.Run(ctx, h, d)
				return err
			})
			if isStandstill(err) {
				standstills.Add(1)
			}
			gauge.Report(ctx, gauge.Reading{
				What: activity.What, Unit: activity.Unit, Done: done.Add(int64(len(b.Steps))), Total: int64(len(tables)),
			})
			return err
		})
	}
	err = all.Wait()
	failed := map[batch.OID]batch.Failure{}
	for first, list := range failures {
		for _, f := range list {
			failed[tables[first+f.Step*batches]] = f
		}
	}
	return failed, err
}

const describeTables = `SELECT coalesce(pg_catalog.json_agg(pg_catalog.json_build_object('oid', oid::pg_catalog.int8,
  'name', oid::pg_catalog.regclass,
  'root', coalesce(pg_catalog.pg_partition_root(oid)::pg_catalog.oid, oid)::pg_catalog.int8) ORDER BY relname), '[]')
FROM pg_catalog.pg_class WHERE oid OPERATOR(pg_catalog.=) ANY (:'oids');
`

// warnOfUnanalyzed names the tables that are left without statistics, with what makes ANALYZE work on them.
func (j *job) warnOfUnanalyzed(ctx context.Context, r modules.Reader, d batch.Database,
	failed map[batch.OID]batch.Failure,
) error {
	type table struct {
		OID, Root batch.OID
		Name      string
	}
	oids := batch.FormatArray(slices.Collect(maps.Keys(failed)))
	tables, err := batch.Query[[]table](ctx, r, d, describeTables, map[string]string{"oids": oids})
	if err != nil {
		return err
	}
	var names, reasons []string
	var unresolved []batch.OID
	for _, t := range tables {
		names, reasons = append(names, t.Name), append(reasons, t.Name+": "+failed[t.OID].Message)
		if searchpath.IsUnresolved(failed[t.OID]) {
			unresolved = append(unresolved, t.Root)
		}
	}
	cures, err := searchpath.FindCures(ctx, r, d, j.serverSearchPath(), unresolved)
	next := reindex.RunIn(d.Name, append(cures, "ANALYZE "+strings.Join(names, ", "))...)
	if len(cures) == 0 || len(unresolved) < len(tables) {
		next = advice.Format("remove the causes, and %s", next)
	}
	j.advise("ANALYZE failed on some tables, so queries on them may be slow (%s): %s", joinErrors(reasons), next)
	return err
}
