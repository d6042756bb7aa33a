package worker

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// estimateCosts evaluates the cost rules of the roles that the run applies to this host. The rules run concurrently,
// so that their timeouts do not add up.
func (s *session) estimateCosts(ctx context.Context, changes []runner.KeyChange) (items []costrule.Item) {
	var results []chan []costrule.Item
	for _, entry := range s.worker.Registry {
		declarer, hasRules := s.roles[entry.Name].(cost.Declarer)
		if !hasRules || !s.willApply(entry.Name) {
			continue
		}
		o := s.newObserver(entry.Name)
		o.Reader = s.worker.Host // a rule that hangs must not share the preview with later steps
		for _, rule := range declarer.CostRules() {
			result := make(chan []costrule.Item, 1)
			results = append(results, result)
			go func() { result <- rule.Evaluate(ctx, o, changes) }()
		}
	}
	for _, result := range results {
		for _, item := range <-result {
			item.Key, item.Text = s.engine.Masked(item.Key), s.engine.Masked(item.Text)
			items = append(items, item)
		}
	}
	return items
}

func (s *session) willApply(role string) bool {
	return s.foreign == nil && slices.Contains(s.setup.Applies, role) && !s.isParkedFor(role, "") &&
		runner.Wants(s.roles[role], s.roleView(role))
}
