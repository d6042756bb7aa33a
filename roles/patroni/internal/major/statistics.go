package major

import (
	"context"
	"strconv"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/patroni/rest"
)

// localCommit keeps a session from waiting for a synchronous replica. There may be none until the upgrade is finished.
const localCommit = "synchronous_commit=local"

// analyzeDatabases updates the extensions, and gathers the statistics that pg_upgrade does not keep.
func (j *job) analyzeDatabases(ctx context.Context) error {
	if j.plan.Analyzed || j.isRollbackReplica() || !rest.Of(j.Host).TakesWrites(ctx, j) {
		return nil
	}
	if err := j.compareSettings(ctx); err != nil {
		return err
	}
	const read = "SELECT pg_catalog.json_agg(datname) FROM pg_catalog.pg_database WHERE datallowconn;\n"
	var databases []string
	if err := j.new.Server().Query(ctx, j, "postgres", read, nil, &databases); err != nil {
		return err
	}
	update := func(ctx context.Context, h modules.Host) error {
		for _, database := range databases {
			for _, why := range j.new.Server().UpdateExtensions(ctx, h, database) {
				j.Warn("an extension was not updated and keeps its version: %v", why)
			}
		}
		return nil
	}
	gather := func(ctx context.Context, h modules.Host) error {
		for _, c := range j.listAnalyses(ctx, h, databases) {
			c.Deadline = procedure.LongDeadline
			c.Env = []string{"PGOPTIONS=" + modules.SessionOptions(j.plan.To, "lock_timeout=0", localCommit)}
			if _, err := h.Exec(ctx, c); err != nil {
				j.Warn("some tables have no statistics, so queries may be slow: run ANALYZE: %v", err)
			}
		}
		j.plan.Analyzed = true
		return j.plan.Write(ctx, h, j.Observer)
	}
	return j.Ensure(ctx, procedure.Always("update extensions", update), procedure.Always("gather statistics", gather))
}

// Neither vacuumdb nor autovacuum analyzes a partitioned table. ANALYZE of the topmost one covers all its levels.
const analyzePartitioned = `SELECT pg_catalog.format('ANALYZE %s', oid::pg_catalog.regclass) FROM pg_catalog.pg_class
WHERE relkind OPERATOR(pg_catalog.=) 'p' AND NOT relispartition AND relpersistence OPERATOR(pg_catalog.<>) 't' \gexec
`

// listAnalyses returns the commands that gather statistics, the quick and rough ones first.
func (j *job) listAnalyses(ctx context.Context, r modules.Reader, databases []string) (list []modules.Command) {
	passes := [][]string{{"--analyze-in-stages"}}
	if j.plan.To >= 18 {
		passes = [][]string{{"--analyze-in-stages", "--missing-stats-only"}, {"--analyze-only"}}
	}
	for _, pass := range passes {
		list = append(list, postgresCommand(append([]string{
			j.new.Bin + "/vacuumdb", "--all", "--quiet", "--host=" + j.new.Socket, "--port=" + strconv.Itoa(j.new.Port),
			"--jobs=" + strconv.Itoa(min(max(j.Facts.CPUs/2, 1), 4)),
		}, pass...)...))
	}
	for _, database := range databases {
		list = append(list, j.new.Server().Script(ctx, r, database, analyzePartitioned, nil).Command())
	}
	return list
}
