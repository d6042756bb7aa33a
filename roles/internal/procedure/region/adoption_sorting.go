package region

import (
	"context"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/batch"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
)

// reviewSorting checks for collations that sort differently on this host than on the host that built the indexes, and
// records the consequences.
func (r *adoptionReview) reviewSorting(ctx context.Context, database string) error {
	s, err := collation.SurveyDatabase(ctx, r, batch.Database{Server: member.Server(r.View), Name: database},
		pgcollation.Providers{})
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
			"queries on the standby use no index", s.Indexes, float64(s.Bytes)/1e6, database)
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
	explain := func(err error) error {
		return modules.Hint(err, "%s is promoted, but clients stay blocked; to repair or drop that index, run `sudo "+
			"-u postgres psql` on %s; then run this again", j.Cluster, j.Host.Name)
	}
	var steps []modules.Module
	for _, d := range own.Databases {
		if d.AcceptsConnections() {
			steps = append(steps, collation.RebuildStep(batch.Database{Server: member.Server(j.View), Name: d.Name}, explain))
		}
	}
	return j.Ensure(ctx, steps...)
}
