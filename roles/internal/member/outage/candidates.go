package outage

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/member/handover"
	"github.com/pgrun/pgrun/runner"
)

// ListUnfit returns health.Successor.Unfit. A member that cannot be asked counts as fit.
func ListUnfit(ctx context.Context, o *runner.Observer) (map[string]string, error) {
	unfit := map[string]string{}
	if o.Local {
		return unfit, nil
	}
	answers, err := queries.Fitness.Ask(ctx, o.Controller)
	for _, a := range answers {
		if a.Value != nil {
			unfit[a.Host] = a.Value.Error()
		}
	}
	return unfit, err
}

// ListPromotable returns the streaming replicas that Patroni may promote.
func ListPromotable(v *runner.View, c rest.Cluster, snapshot rest.Snapshot) []string {
	return slices.DeleteFunc(handover.ListStreaming(v, c, snapshot), func(name string) bool {
		m, _ := c.Member(name)
		return rest.On(m.Tags["nofailover"]) || m.Tags["failover_priority"] == 0.0
	})
}

// withReplayLags returns the cluster with lags that rank its replicas by replay. Patroni's are of received WAL.
func withReplayLags(ctx context.Context, o *runner.Observer, c rest.Cluster, snapshot rest.Snapshot) rest.Cluster {
	names := ListPromotable(o.View, c, snapshot)
	// After an error, the wait for the chosen one decides.
	predictions, _ := handover.Forecast(ctx, o, handover.ListReplays(o.View, c.Leader(), names)...)
	c.Members = slices.Clone(c.Members)
	for i, prediction := range predictions {
		m := &c.Members[slices.Index(c.Names(), names[i])]
		if m.Lag = 0; !prediction.IsSmall {
			m.Lag = rest.Lag(handover.MinLag + prediction.Left())
		}
	}
	return c
}
