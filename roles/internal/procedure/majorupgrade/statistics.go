package majorupgrade

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/hostcmd/reindex"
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
	sessions := min(max(j.Facts.CPUs/2, 1), 4)
	if _, err := roughPass.run(ctx, h, databases, sessions); err != nil {
		return err
	}
	analyses, err := fullPass.run(ctx, h, databases, sessions)
	for _, a := range analyses {
		if a.err == nil && len(a.failed) > 0 {
			a.err = j.warnOfUnanalyzed(ctx, h, a.database, a.failed)
		}
		if a.err != nil {
			j.advise("tables may have no statistics, so queries may be slow: run `ANALYZE` in the database %s: %v",
				a.database.Name, a.err)
		}
	}
	return err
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
