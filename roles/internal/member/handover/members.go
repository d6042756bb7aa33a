package handover

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// FindAPI returns a member's REST API. It has no address if the inventory lacks that member.
func FindAPI(v *runner.View, name string) rest.API {
	for p := range v.Each("postgres") {
		if p.Name == name {
			return rest.Of(p)
		}
	}
	return rest.API{Member: name}
}

// ListReplays returns the Replay of each replica.
func ListReplays(v *runner.View, leader string, replicas []string) []Backlog {
	return lists.Map(replicas, func(name string) Backlog { return Replay(FindAPI(v, leader), FindAPI(v, name)) })
}

// ListReceipts returns the Receipt of each replica.
func ListReceipts(v *runner.View, leader string, replicas []string) []Backlog {
	return lists.Map(replicas, func(name string) Backlog { return Receipt(FindAPI(v, leader), FindAPI(v, name)) })
}

// ListStreaming returns the replicas that stream, report their position, and are not delayed.
func ListStreaming(v *runner.View, c rest.Cluster, snapshot rest.Snapshot) (names []string) {
	for _, m := range c.Members {
		if !m.HoldsLock() && m.Streams(snapshot.Senders()) && snapshot.Nodes[m.Name].WAL.Replayed > 0 &&
			!slices.Contains(rest.Delayed(v), m.Name) {
			names = append(names, m.Name)
		}
	}
	return names
}

// ListLagging returns those of ListStreaming that have more than MinLag to receive.
func ListLagging(v *runner.View, snapshot rest.Snapshot) (leader string, names []string) {
	leader = snapshot.Clusters[v.Host.Name].Leader()
	c, responds := snapshot.Clusters[leader] // the view that the gates judge
	if !responds {
		c = snapshot.Clusters[v.Host.Name]
	}
	return leader, slices.DeleteFunc(ListStreaming(v, c, snapshot), func(name string) bool {
		m, _ := c.Member(name)
		return m.Lag <= MinLag
	})
}

// ExcuseLag removes the lag of replicas from a snapshot.
func ExcuseLag(snapshot rest.Snapshot, names ...string) {
	for _, c := range snapshot.Clusters {
		for i, m := range c.Members {
			if slices.Contains(names, m.Name) {
				c.Members[i].Lag = 0
			}
		}
	}
}

// ExcuseBriefLags looks again at the replicas that lag, and excuses those whose Receipt is small. A busy leader writes
// MinLag in a fifth of a second.
func ExcuseBriefLags(ctx context.Context, r modules.Reader, v *runner.View, snapshot rest.Snapshot) {
	leader, names := ListLagging(v, snapshot)
	predictions, _ := Forecast(ctx, r, ListReceipts(v, leader, names)...) // after an error, the lags count
	for i, prediction := range predictions {
		if prediction.IsSmall {
			ExcuseLag(snapshot, names[i])
		}
	}
}
