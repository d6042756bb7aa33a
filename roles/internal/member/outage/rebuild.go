package outage

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/runner"
)

// planRebuild refuses a successor that sorts differently, unless the operator accepts the wait for its indexes.
func (out *Outage) planRebuild(ctx context.Context, t *runner.Target, name string, differing pgcollation.Providers,
) (err error) {
	if out.affected = nil; !differing.Any() {
		return nil
	}
	if out.affected, err = collation.SurveyServer(ctx, t, member.Server(t.View), differing); len(out.affected) == 0 {
		return err
	}
	refusal := runner.Refusing("%s has another release of %s than the indexes were built with", name, differing).
		Because("it would rebuild %s, whose clients are rejected meanwhile", out.affected)
	if obstacles := out.affected.ListObstacles(); len(obstacles) > 0 {
		return refusal.Advise(obstacles...)
	}
	if !collation.Reindex().IsGiven(t.Observer) {
		return refusal.Next("to accept that, run %s",
			advice.Command("switchover.yml", "-e", "to="+name, "-e", "reindex=true"))
	}
	out.affected.WarnOfPartitions(t.Warn)
	return nil
}

// withRebuild makes the rebuild part of a switchover, so that the poolers keep holding their clients.
func (out *Outage) withRebuild(m modules.Module, t *runner.Target, prefix, from string) modules.Module {
	if len(out.affected) == 0 {
		return m
	}
	return modules.Func{Name: m.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := m.Check(ctx, r)
		if err != nil || change == nil {
			return nil, err
		}
		apply := change.Apply
		change.Deadline = max(change.Deadline, gauge.Deadline)
		change.Apply = func(ctx context.Context, h modules.Host) error {
			began := time.Now()
			if err := apply(ctx, h); err != nil {
				return err
			}
			// The probe may write to a database that is not blocked.
			defer func() { out.Longest = max(out.Longest, time.Since(began)) }()
			return modules.Wait(ctx, h, collation.UntilRebuilt(t.View, prefix, from))
		}
		return change, nil
	}}
}
