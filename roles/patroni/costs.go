package patroni

import (
	"context"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/patroni/internal/costs"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// CostRules declares to the engine what a change of each key costs. It includes the keys of other sections that take
// effect in PostgreSQL, since this role applies them.
func (r *Role) CostRules() []costrule.Rule {
	return append(costs.ListServerRules(hbaLines),
		costrule.Rule{Keys: "patroni.synchronous_mode", Kind: runner.CostDurability, Measure: r.measureAsynchrony},
		cost.Durability("patroni.synchronous_mode_strict", cost.IsNoLongerEnabled,
			"confirms commits even while no replica receives them"),
		cost.Clients("patroni.synchronous_mode_strict", cost.IsEnabled, "blocks commits while no replica is synchronous"),
		cost.Durability("patroni.synchronous_node_count", isLoweredTo("1"), "fewer replicas may confirm each commit"),
		cost.Durability("patroni.synchronous_site", cost.IsDisabled, "losing the leader's site can lose confirmed commits"),
		cost.Durability("patroni.maximum_lag_on_failover", cost.IsRaised,
			"a failover to an asynchronous replica can lose that many bytes of WAL"),
		cost.Durability("patroni.primary_start_timeout", cost.Becomes("-1"),
			"any crash causes a failover, which can lose asynchronous commits"),
		cost.Durability("patroni.watchdog", cost.Becomes("off", "false"),
			"a leader whose Patroni hangs can accept writes after a failover"),
		cost.Durability("patroni.watchdog", cost.Leaves("required"), "a host without a watchdog can become the leader"),
		cost.Durability("patroni.watchdog_safety_margin", cost.Leaves("-1"),
			"the watchdog may reset a hung leader only after a failover"),
		cost.Durability("patroni.tags.nosync", cost.IsEnabled, "no commit waits for "+costrule.Hosts),
		cost.Durability("patroni.tags.nofailover", cost.IsEnabled, costrule.Hosts+" can no longer become the leader"),
		cost.Clients("patroni.tags.noloadbalance", cost.IsEnabled, "sends no more readers to "+costrule.Hosts),
		cost.Durability("patroni.recovery_min_apply_delay", cost.Leaves("", "0", "0s"),
			costrule.Hosts+" can no longer become the leader, confirm commits or serve readers"),
		cost.Durability("patroni.recovery_min_apply_delay", isLoweredTo("0s"),
			"leaves less time to get deleted rows back from "+costrule.Hosts),
		costrule.Rule{
			Keys: "patroni.slots.*.state", Kind: runner.CostData, When: cost.Becomes("absent"),
			Text: "drops the slot, so its client loses the changes that it has not read",
		},
	)
}

// isLoweredTo is cost.IsLowered for a key that also has its least value when it is empty or 0.
func isLoweredTo(least string) costrule.Condition {
	isLeast := cost.Becomes("", "0", least)
	return func(before, after string) bool { return cost.IsLowered(before, after) || isLeast(before, after) }
}

// measureAsynchrony asks Patroni, because what "auto" means depends on the number of members.
func (r *Role) measureAsynchrony(ctx context.Context, e *costrule.Estimate) error {
	if r.isSynchronous(e.View) {
		return nil
	}
	installed, err := postgres.Running(ctx, e.Observer)
	if installed.Major == 0 {
		return err
	}
	live, err := rest.Of(e.Host).Config(ctx, e)
	if err != nil {
		return err
	}
	if slices.Contains([]string{synchronousOn, synchronousQuorum}, rest.Meaning(live["synchronous_mode"])) {
		e.Add(costrule.Item{Key: "patroni.synchronous_mode", Text: fmt.Sprintf(
			"a failover can lose confirmed commits: %.4g MiB of WAL, and that of the last seconds",
			float64(r.MaximumLagOnFailover)/(1<<20))})
	}
	return nil
}
