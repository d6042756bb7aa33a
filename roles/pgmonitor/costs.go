package pgmonitor

import (
	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// CostRules declares to the engine what a change of each key costs.
func (*Role) CostRules() []costrule.Rule {
	return []costrule.Rule{{
		Keys: "pgmonitor.retention_days pgmonitor.retention_max_gb", Kind: runner.CostData, When: cost.IsLowered,
		Text: "deletes the metrics beyond the new limit",
	}}
}
