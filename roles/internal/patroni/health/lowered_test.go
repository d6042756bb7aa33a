package health

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// A replica waits until the leader's lower settings have arrived, but not if the
// leader has yet to restart.
func TestAReplicaDoesNotWaitForALeaderThatRunsWithMore(t *testing.T) {
	pending := func(reasons ...string) scene {
		return healthyScene().withNode("db1", func(n *rest.Node) {
			n.PendingRestart, n.Reason = true, map[string]any{}
			for _, reason := range reasons {
				n.Reason[reason] = map[string]any{"old_value": "300", "new_value": "200"}
			}
		})
	}
	for name, c := range map[string]struct {
		v       scene
		refused bool
	}{
		"the leader was restarted": {healthyScene(), false},
		"only the replica waits": {healthyScene().withNode("db2", func(n *rest.Node) { n.PendingRestart = true }),
			false},
		"the leader waits":                 {pending("max_connections"), true},
		"the leader waits, and Patroni 3":  {pending(), true},
		"the leader waits for another one": {pending("shared_buffers"), false},
	} {
		err := RefuseBeforeLeader([]string{"max_connections"}, c.v.Snapshot)
		if runner.IsRefused(err) != c.refused || c.refused && !strings.Contains(err.Error(), "the leader db1 still runs "+
			"with a higher value than etcd has for max_connections") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
