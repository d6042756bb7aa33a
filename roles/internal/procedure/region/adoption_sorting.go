package region

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/pgtext"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// withStale selects the collations in use whose recorded version differs from this host's, and the indexes that depend
// on them. musl records no version. OID 100 is the database's default collation, which has no rows in pg_depend.
const withStale = `WITH used AS (
  SELECT c.oid, collname, collversion FROM pg_catalog.pg_collation c WHERE EXISTS (SELECT FROM pg_catalog.pg_depend
    WHERE refclassid OPERATOR(pg_catalog.=) c.tableoid AND refobjid OPERATOR(pg_catalog.=) c.oid)
), versions AS (
  SELECT oid, collname, collversion AS recorded, pg_catalog.pg_collation_actual_version(oid) AS actual FROM used
  UNION ALL SELECT 100, 'default', datcollversion, pg_catalog.pg_database_collation_actual_version(oid)
  FROM pg_catalog.pg_database WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()
), stale AS (
  SELECT oid, collname, recorded, actual FROM versions WHERE coalesce(recorded, '') OPERATOR(pg_catalog.<>) actual
), affected AS (
  SELECT indexrelid, indrelid FROM pg_catalog.pg_index JOIN pg_catalog.pg_class i
    ON i.oid OPERATOR(pg_catalog.=) indexrelid
  WHERE indisvalid AND relkind OPERATOR(pg_catalog.=) 'i' AND relpersistence OPERATOR(pg_catalog.<>) 't'
    AND EXISTS (SELECT FROM stale WHERE stale.oid OPERATOR(pg_catalog.=) ANY (indcollation::pg_catalog.oid[])
      OR pg_catalog.concat(indexprs, indpred) OPERATOR(pg_catalog.~) pg_catalog.format('coll(O?id)? %s\M', stale.oid))
)
`

const readSorting = withStale + `SELECT pg_catalog.json_build_object(
'stale', ARRAY(SELECT pg_catalog.format('%s (version %s, here %s)', collname, coalesce(recorded, 'unknown'), actual)
  FROM stale ORDER BY collname),
'indexes', (SELECT pg_catalog.count(*) FROM affected),
'bytes', (SELECT coalesce(pg_catalog.sum(pg_catalog.pg_relation_size(indexrelid)), 0) FROM affected),
'partitioned', ARRAY(SELECT partrelid::pg_catalog.regclass FROM pg_catalog.pg_partitioned_table
  WHERE partstrat OPERATOR(pg_catalog.=) 'r'
    AND EXISTS (SELECT FROM stale WHERE stale.oid OPERATOR(pg_catalog.=) ANY (partcollation::pg_catalog.oid[]))),
'subscriptions', ARRAY(SELECT DISTINCT subname FROM pg_catalog.pg_subscription s
  JOIN pg_catalog.pg_subscription_rel ON srsubid OPERATOR(pg_catalog.=) s.oid
  JOIN affected ON coalesce(pg_catalog.pg_partition_root(indrelid), indrelid)
    OPERATOR(pg_catalog.=) coalesce(pg_catalog.pg_partition_root(srrelid), srrelid)
  WHERE subenabled));
`

// reindexScript rebuilds the affected indexes. It records the new collation versions last, so that after an
// interruption the next run finds the same indexes again.
const reindexScript = pgtext.Raw + withStale +
	`SELECT pg_catalog.format('REINDEX INDEX %s', indexrelid::pg_catalog.regclass)
FROM affected ORDER BY indexrelid \gexec
` + recordVersions

// recordVersions updates the collation versions directly in the catalogs, as pg_upgrade does, because REFRESH VERSION
// fails if no version was recorded.
const recordVersions = `BEGIN;
UPDATE pg_catalog.pg_collation
  SET collversion = pg_catalog.pg_collation_actual_version(oid)
  WHERE collprovider OPERATOR(pg_catalog.<>) 'd'
    AND coalesce(collversion, '') OPERATOR(pg_catalog.<>) pg_catalog.pg_collation_actual_version(oid);
UPDATE pg_catalog.pg_database
  SET datcollversion = pg_catalog.pg_database_collation_actual_version(oid)
  WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database();
COMMIT;
`

// sorting lists the objects of a database that depend on collations which sort differently on this host.
type sorting struct {
	Stale         []string `json:"stale"`
	Indexes       int      `json:"indexes"`
	Bytes         int64    `json:"bytes"`         // total size of those indexes
	Partitioned   []string `json:"partitioned"`   // tables partitioned by ranges of text, which REINDEX cannot repair
	Subscriptions []string `json:"subscriptions"` // enabled subscriptions that write to those indexes
}

func sortingOf(ctx context.Context, r modules.Reader, v *runner.View, database string) (s sorting, err error) {
	err = member.Server(v).Query(ctx, r, database, readSorting, nil, &s)
	return s, err
}

// reviewSorting checks for collations that sort differently on this host than on the host that built the indexes, and
// records the consequences.
func (r *adoptionReview) reviewSorting(ctx context.Context, database string) error {
	s, err := sortingOf(ctx, r, r.View, database)
	if err != nil {
		return err
	}
	if len(s.Stale) == 0 {
		return nil
	}
	if !standbykit.MayReindex(r.View) {
		r.unfit = append(r.unfit, advice.Format("the database %s sorts differently here, because of the collations %s: %s",
			database, census.List(s.Stale), standbykit.SortingAdvice).String())
		return nil
	}
	if s.Indexes > 0 {
		r.rebuilds = true
		r.announceChange("the switchover rebuilds %d indexes (%.0f MB) of the database %s while clients wait; until then, "+
			"queries on the standby may miss rows", s.Indexes, float64(s.Bytes)/1e6, database)
	}
	if len(s.Partitioned) > 0 {
		r.announceLoss("rows of these tables of the database %s may be in the wrong partition afterwards, because the "+
			"tables are partitioned by ranges of text: %s", database, census.List(s.Partitioned))
	}
	for _, name := range s.Subscriptions {
		r.requireDisabled(database, name, "before its tables are reindexed")
	}
	return nil
}

// reindexAll rebuilds the indexes that sort differently here. It runs after the promotion, while clients are blocked.
func (j *job) reindexAll(ctx context.Context) error {
	if !standbykit.MayReindex(j.View) {
		return nil
	}
	own, err := j.takeCensus(ctx, j)
	if err != nil {
		return err
	}
	var steps []modules.Module
	for _, d := range own.Databases {
		if d.AcceptsConnections() {
			steps = append(steps, j.reindexDatabase(d.Name))
		}
	}
	return j.Ensure(ctx, steps...)
}

func (j *job) reindexDatabase(database string) modules.Module {
	apply := func(ctx context.Context, h modules.Host) error {
		script := member.Server(j.View).Script(ctx, h, database, reindexScript, nil).Command()
		script.Deadline = gauge.Deadline
		err := reindexActivity(h, member.Server(j.View), database).Watch(ctx, h, func(ctx context.Context) error {
			_, err := h.Exec(ctx, script)
			return err
		})
		if err != nil {
			return modules.Hint(err, "%s is promoted, but clients stay blocked; to repair or drop that index, run `sudo "+
				"-u postgres psql` on %s; then run this again", j.Cluster, j.Host.Name)
		}
		return nil
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		s, err := sortingOf(ctx, r, j.View, database)
		if err != nil {
			return nil, err
		}
		if len(s.Stale) == 0 {
			return nil, nil
		}
		summary := fmt.Sprintf("%d indexes depend on %s", s.Indexes, census.List(s.Stale))
		return &modules.Change{Summary: summary, Deadline: gauge.Deadline, Apply: apply,
			Label: modules.Verb("reindex").Of("the indexes on text of database " + database).Because(summary)}, nil
	}
	return modules.Func{Name: "indexes on text of the database " + database, Find: find}
}

const selectRebuilding = `SELECT index_relid FROM pg_catalog.pg_stat_progress_create_index
  WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()`

// countRebuilt relies on the order of reindexScript. It reads no size, which would wait for the lock of REINDEX.
const countRebuilt = withStale + `SELECT pg_catalog.json_build_object('total', pg_catalog.count(*),
  'done', pg_catalog.count(*) FILTER (WHERE indexrelid OPERATOR(pg_catalog.<) ANY (` + selectRebuilding + `)))
FROM affected;
`

func reindexActivity(r modules.Reader, server postgres.Server, database string) pggauge.Activity {
	var done, total int64
	count := func(ctx context.Context) (int64, int64) {
		var now struct{ Done, Total int64 }
		_ = server.Query(ctx, r, database, countRebuilt, nil, &now) // the pulse remains
		done, total = max(done, now.Done), max(total, now.Total)
		return done, total
	}
	return pggauge.Activity{
		What: "REINDEX in " + database, Unit: "indexes", Count: count, Roles: []string{pgusers.Superuser},
	}
}
