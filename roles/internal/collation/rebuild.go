package collation

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/host/perdatabase"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/batch"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Reindex is the option with which planned work may promote a member that sorts differently.
func Reindex() override.Option { return override.Option{Variable: "reindex", Value: "true"} }

// ReindexVariable declares that option.
func ReindexVariable(valid func(*runner.View, string) error) runner.Variable {
	return runner.Variable{Name: Reindex().Variable, Form: "true", Valid: valid,
		What: "true, to hand over to a member with another glibc or ICU; clients of the affected databases wait for REINDEX"}
}

// SurveyDatabase returns what is stale in a database, if the libraries in changed count as different.
func SurveyDatabase(ctx context.Context, r modules.Reader, d batch.Database, changed pgcollation.Providers,
) (pgcollation.Survey, error) {
	scope := pgcollation.Scope{Major: d.Server.Major, Changed: changed}
	s, err := batch.Query[pgcollation.Survey](ctx, r, d, scope.SelectSurvey(), nil)
	s.Database = d.Name
	return s, err
}

// Affected lists the databases that have indexes to rebuild.
type Affected []pgcollation.Survey

// SurveyServer is SurveyDatabase for all databases. It leaves out one whose locale the host lacks: nobody can enter it.
func SurveyServer(ctx context.Context, r modules.Reader, server postgres.Server, changed pgcollation.Providers,
) (Affected, error) {
	databases, err := batch.ListDatabases(ctx, r, server)
	if err != nil {
		return nil, err
	}
	survey := func(ctx context.Context, d batch.Database) (pgcollation.Survey, error) {
		s, err := SurveyDatabase(ctx, r, d, changed)
		if err != nil && !strings.Contains(err.Error(), "setlocale") {
			return s, fmt.Errorf("cannot check the collations of the database %q: %w", d.Name, err)
		}
		return s, nil
	}
	surveys, err := perdatabase.Map(ctx, databases, survey)
	return lists.Filter(surveys, func(s pgcollation.Survey) bool { return s.Indexes > 0 }), err
}

// ListNames returns the names of the databases.
func (a Affected) ListNames() []string {
	return lists.Map(a, func(s pgcollation.Survey) string { return s.Database })
}

// Sum adds up the indexes and their libraries.
func (a Affected) Sum() (sum pgcollation.Survey) {
	for _, s := range a {
		sum.Indexes, sum.Bytes, sum.Providers = sum.Indexes+s.Indexes, sum.Bytes+s.Bytes, sum.Providers.With(s.Providers)
	}
	return sum
}

// String describes the work, for a plan or a refusal.
func (a Affected) String() string {
	const maxNamed = 5
	sum := a.Sum()
	noun := "indexes"
	if sum.Indexes == 1 {
		noun = "index"
	}
	return fmt.Sprintf("%d %s (%s, roughly %s) in %s", sum.Indexes, noun,
		gauge.Bytes.Format(sum.Bytes), max(sum.RebuildTime().Round(time.Second), time.Second),
		lists.JoinFirst(a.ListNames(), maxNamed))
}

// ListObstacles returns what to do first about objects that a rebuild would leave wrong.
func (a Affected) ListObstacles() (steps []advice.Text) {
	for _, s := range a {
		for _, name := range s.Subscriptions {
			steps = append(steps, advice.Format("a subscription would write before its tables are reindexed: run `ALTER "+
				"SUBSCRIPTION %s DISABLE` in the database %s, and enable it afterwards", quote.ShownIdentifier(name), s.Database))
		}
	}
	return steps
}

// WarnOfPartitions names the tables whose rows may be in the wrong partition afterwards.
func (a Affected) WarnOfPartitions(warn func(format string, args ...any)) {
	for _, s := range a {
		if len(s.Partitioned) > 0 {
			warn("REINDEX does not repair tables that are partitioned by ranges of text: check that the rows of %s in the "+
				"database %s are in the right partitions", strings.Join(s.Partitioned, ", "), s.Database)
		}
	}
}

// Rebuild rebuilds the indexes that a database's catalogs show to be stale. Clients must be blocked meanwhile.
//
// Gauge: the indexes.
func Rebuild(ctx context.Context, h modules.Host, d batch.Database) error {
	scope := pgcollation.Scope{Major: d.Server.Major}
	text := pgcollation.BeginRebuild + scope.ListStatements() + " \\gexec\n" + scope.EndRebuild()
	script := d.Server.Script(ctx, h, d.Name, text, nil).Command()
	script.Deadline = gauge.Deadline
	type progress struct{ Done, Total int64 }
	var most progress
	count := func(ctx context.Context) (done, total int64) {
		now, _ := batch.Query[progress](ctx, h, d, scope.CountRebuilt(), nil) // the pulse remains
		most = progress{max(most.Done, now.Done), max(most.Total, now.Total)}
		return most.Done, most.Total
	}
	activity := pggauge.Activity{
		What: "REINDEX in " + d.Name, Unit: "indexes", Count: count, Roles: []string{pgusers.Superuser},
	}
	return activity.Watch(ctx, h, func(ctx context.Context) error {
		_, err := h.Exec(ctx, script)
		return err
	})
}

// RebuildStep returns the step for Rebuild. explain adds to its error what the operator can do.
func RebuildStep(d batch.Database, explain func(error) error) modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		s, err := SurveyDatabase(ctx, r, d, pgcollation.Providers{})
		if err != nil || len(s.Stale) == 0 {
			return nil, err
		}
		summary := fmt.Sprintf("%d indexes depend on %s", s.Indexes, strings.Join(s.Stale, ", "))
		return &modules.Change{
			Summary: summary, Deadline: gauge.Deadline,
			Label: modules.Verb("reindex").Of("the indexes on text of database " + d.Name).Because(summary),
			Apply: func(ctx context.Context, h modules.Host) error { return explain(Rebuild(ctx, h, d)) },
		}, nil
	}
	return modules.Func{Name: "indexes on text of the database " + d.Name, Find: find}
}
