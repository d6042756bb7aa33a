package maintenance

import (
	"context"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/updates"
	"github.com/pgrun/pgrun/runner"
)

// checkRebuild refuses, before any host is upgraded, if the leader's upgrade would keep clients waiting for REINDEX and
// the operator has not accepted that.
func checkRebuild(ctx context.Context, t *runner.Target) error {
	if !rest.Of(t.Host).TakesWrites(ctx, t) {
		return nil
	}
	pending, err := updates.Find(ctx, t.Observer)
	changed := pending.ListChanged()
	if err != nil || !changed.Any() {
		return err
	}
	affected, err := collation.SurveyServer(ctx, t, member.Server(t.View), changed)
	if len(affected) == 0 {
		return err
	}
	refusal := runner.Refusing("the new release has another %s, which may sort text differently", changed).
		Because("the next leader rebuilds %s, whose clients wait meanwhile", affected)
	if obstacles := affected.ListObstacles(); len(obstacles) > 0 {
		return refusal.Advise(obstacles...)
	}
	t.Plan(affected.Sum().RebuildTime(), "the next leader rebuilds %s", affected)
	var risks override.Risks
	risks.Add(t.Observer, collation.Reindex(),
		refusal.Next("to upgrade only the other hosts for now, add -l 'all,!%s'", t.Host.Name))
	return risks.Preview(t)
}
