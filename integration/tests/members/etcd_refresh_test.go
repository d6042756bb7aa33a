//go:build integration

package members

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestFirstEtcdHostIsReplaced removes the only etcd host that the Patronis have started with, under a writing client.
func TestFirstEtcdHostIsReplaced(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "firstetcd", Ready: true, Hosts: []string{"db1", "db2", "vote1", "lb1"}})
	inventory := func(etcd string) string {
		return strings.Replace(quorumInventory(etcd, "db1 db2"), "name: orders", "name: test-firstetcd", 1)
	}
	remove := func(args ...string) harness.Result {
		return harness.Run(t, append([]string{"remove-node.yml", "-i", c.Inventory(), "--max-outage", "0"}, args...)...)
	}
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), inventory("vote1")))
	c.Site(t).Want(t, 0)
	harness.WriteFile(t, c.Inventory(), c.Here(inventory("vote1 db1 db2")))
	c.Site(t).Want(t, 0)
	remove("-e", "host=vote11").Want(t, harness.ExitRefused).WantOutput(t, "has no host vote11")
	remove("-e", "host=vote11", "-t", "etcd").Want(t, harness.ExitRefused).WantOutput(t, "has no host vote11")

	const started = "select pg_postmaster_start_time()"
	leader := c.Leader(t)
	before, w := harness.SQL(t, leader, started), c.StartWriting(t, "refresh")
	remove("-e", "host=vote1").Want(t, 0).WantOutput(t, "Patroni, without PostgreSQL")
	harness.WriteFile(t, c.Inventory(), c.Here(inventory("db1 db2")))
	c.Site(t).Want(t, 0)
	w.Finish(t, "removal of the first etcd host", 3*time.Second)
	if c.Leader(t) != leader || harness.SQL(t, leader, started) != before {
		t.Error("the leader has changed, or its PostgreSQL has restarted")
	}
	if changes := remove("-e", "host=vote1").Want(t, 0).Changes(); len(changes) > 0 {
		t.Errorf("a second run changes %q", changes)
	}
	harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0) // both Patronis need etcd for it
}
