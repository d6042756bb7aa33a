package pgbackrest

import (
	"context"

	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/roles/internal/backups/retention"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// CostRules declares to the engine what a change of each key costs.
func (r *Role) CostRules() []costrule.Rule {
	return []costrule.Rule{
		{
			Keys: "pgbackrest.keep_* pgbackrest.options.*.repo-retention-diff pgbackrest.*folder pgbackrest.s3.bucket " +
				"pgbackrest.s3.endpoint groups.backup",
			Kind: runner.CostBackups, Measure: r.measureLostBackups,
		},
		cost.Durability("pgbackrest.schedule.full pgbackrest.schedule.diff pgbackrest.schedule.incr", cost.Becomes(""),
			"stops these scheduled backups"),
		cost.Durability("pgbackrest.schedule.trial", cost.Becomes(""), "stops the scheduled restore tests"),
		cost.Durability("pgbackrest.queue_max_mb", cost.IsLowered, "drops WAL sooner while a repository is unreachable"),
	}
}

func (r *Role) measureLostBackups(ctx context.Context, e *costrule.Estimate) error {
	present, err := e.ReadOwnFile(ctx, layoutOf(e.View).Config())
	if err != nil {
		return err
	}
	kept, err := r.keepRetention(ctx, e.Observer)
	if err != nil {
		return err
	}
	if present != "" {
		retention.MeasureLoss(ctx, e, present, kept.renderConfig(e.View, sizing{}))
	}
	return nil
}
