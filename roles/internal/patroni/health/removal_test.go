package health

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// While a host leaves, the others must have a leader, and commits must continue.
func TestRemovalIsRefused(t *testing.T) {
	stay := []runner.Peer{{Name: "db1"}, {Name: "db2"}}
	tagNosync := func(m *rest.Member) { m.Tags = map[string]any{"nosync": true} }
	for name, c := range map[string]struct {
		departing string
		stay      []runner.Peer
		view      scene
		strict    int
		want      string
	}{
		"a replica":  {departing: "db3", stay: stay, view: withUnreachable(healthyScene(), "db3")},
		"a dead one": {departing: "db9", stay: stay, view: withUnreachable(healthyScene(), "db3")},
		"the leader": {departing: "db1", stay: []runner.Peer{{Name: "db2"}, {Name: "db3"}},
			view: withUnreachable(healthyScene(), "db1")},
		"the leader, no replica can": {departing: "db1", stay: []runner.Peer{{Name: "db2"}},
			view: withUnreachable(healthyScene(), "db1").withMember("db2",
				func(m *rest.Member) { m.State = "starting" }).withMember("db3", func(m *rest.Member) { m.Lag = -1 }),
			want: "db1 is the leader, and no replica could take over"},
		"the leader, not strict, the replica has nosync": {departing: "db1", stay: stay[1:],
			view: withUnreachable(healthyScene(), "db1").withMember("db2", tagNosync)},
		"another replica is dead": {departing: "db3", stay: stay,
			view: withUnreachable(withUnreachable(healthyScene(), "db3"), "db2")},
		"nobody answers": {departing: "db3", stay: stay,
			view: withUnreachable(withUnreachable(withUnreachable(healthyScene(), "db3"), "db2"), "db1"),
			want: "the REST API does not respond on any remaining host"},
		"nobody stays": {departing: "db1", view: healthyScene(),
			want: "db1 is the only database host"},
		"nobody leads": {departing: "db3", stay: stay, view: healthyScene().withMember("db1",
			func(m *rest.Member) { m.Role = "replica" }), want: "there is no leader"},
		"paused": {departing: "db3", stay: stay, view: healthyScene().withCluster("db1",
			func(c *rest.Cluster) { c.Pause = true }), want: "Patroni is paused"},
		"strict, one standby stays": {departing: "db3", stay: stay, view: withUnreachable(healthyScene(), "db3"),
			strict: 1},
		"strict, the one that stays has nosync": {departing: "db3", stay: stay, view: withUnreachable(healthyScene(),
			"db3").withMember("db2", tagNosync), strict: 1,
			want: "there are 0 replicas that can"},
		"strict, too few stay": {departing: "db3", stay: stay, view: withUnreachable(healthyScene(), "db3"),
			strict: 2, want: "without db3 there are 1 replicas that can be synchronous"},
		"strict, the leader goes": {departing: "db1", stay: []runner.Peer{{Name: "db2"}, {Name: "db3"}},
			view: withUnreachable(healthyScene(), "db1"), strict: 2, want: "without db1 there are 1 replicas that can be " +
				"synchronous"},
		"strict, the last standby goes": {departing: "db2", stay: stay[:1], view: withUnreachable(healthyScene(),
			"db2").withMember("db3", func(m *rest.Member) { m.State = "stopped" }), strict: 1,
			want: "without db2 there are 0 replicas"},
	} {
		got := strings.Join(Removal{Departing: c.departing, Stay: c.stay, Snapshot: c.view.Snapshot,
			Strict: c.strict}.Refusals(), "; ")
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
