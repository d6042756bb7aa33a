package health

import (
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
)

// A standby cluster has no primary and no synchronous replica, and its leader changes without a new timeline.
func TestStandbyClusterIsHealthy(t *testing.T) {
	for _, state := range []string{"streaming", "in archive recovery", "running"} {
		v := healthyScene().withMember("db1", func(m *rest.Member) { m.Role, m.State = "standby_leader", state }).
			withNode("db1", func(n *rest.Node) { n.Role = "standby_leader" })
		g := Gate{Members: []string{"db1", "db2", "db3"}, Synchronous: true}
		if refusals := g.Refusals(v.Snapshot); len(refusals) > 0 {
			t.Errorf("%s: %q", state, refusals)
		}
		if missing := Followed(v.Snapshot, "db2", 3) + Unsynchronized(v.Clusters["db1"], v.Snapshot); missing != "" {
			t.Errorf("%s: %s", state, missing)
		}
	}
}
