package logging

import (
	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// CostRules declares to the engine what a change of each key costs.
func (*Role) CostRules() []costrule.Rule {
	return []costrule.Rule{{
		Keys: "logging.journal_max_mb", Kind: runner.CostData, When: cost.IsLowered,
		Text: "deletes journald's oldest entries beyond the new limit",
	}}
}
