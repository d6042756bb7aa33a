//go:build integration

package cluster

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

func leaderKilled(t *testing.T, c *harness.Cluster) {
	loseLeader(t, c, "failover", harness.FailoverGap)
}

// loseLeader kills the leader's host. Another member must accept writes within the bound, and the former leader must
// rejoin as a replica.
func loseLeader(t *testing.T, c *harness.Cluster, table string, bound time.Duration) {
	t.Helper()
	leader := c.Leader(t)
	what := table + ": leader killed"
	if c.IsEtcdLeader(t, leader) {
		bound, what = bound+harness.FailoverGapWithEtcd, what+", etcd's too"
	}
	w := c.StartWriting(t, table)
	if err := leader.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.AwaitWrites(t, bound+10*time.Second)
	if err := c.Start(t.Context(), leader); err != nil {
		t.Fatal(err)
	}
	members := c.AwaitMembers(t, 2*time.Minute)
	if lab.Leader(members).Name == leader.Name {
		t.Errorf("%s is the leader again: %+v", leader.Name, members)
	}
	w.Finish(t, what, bound)
}
