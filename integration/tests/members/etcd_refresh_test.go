//go:build integration

package members

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestFirstEtcdHostIsReplaced removes the only etcd host that the Patronis have started with, under a writing client.
// Then it replaces a balancer without a virtual IP, and takes the leader out of etcd.
func TestFirstEtcdHostIsReplaced(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "firstetcd", Ready: true,
		Hosts: []string{"db1", "db2", "vote1", "lb1", "proxy2"}})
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
	replaceOnlyBalancer(t, c)
	removeLeaderFromEtcd(t, c)
}

// replaceOnlyBalancer checks that a running transaction commits on the old balancer, and that a long one is ended.
func replaceOnlyBalancer(t *testing.T, c *harness.Cluster) {
	remove := []string{"remove-node.yml", "-i", c.Inventory(), "-e", "host=lb1"}
	harness.Run(t, remove...).Want(t, harness.ExitRefused).WantOutput(t, "lb1 is the only balancer")
	const group = "balancers:\n      hosts:"
	c.RewriteInventory(t, group, c.Here(group+"\n        proxy2: {ansible_host: 10.0.0.1}"))
	c.Site(t).Want(t, 0)
	old, ended := c.Endpoint(t, 5000), make(chan error, 1)
	conn, err := old.Connect(t.Context())
	harness.Must(t, err)
	_, err = conn.Exec(t.Context(), "BEGIN; CREATE TABLE drained (a int)")
	harness.Must(t, err)
	go func() {
		for old.Do(t.Context(), func(context.Context, *pgx.Conn) error { return nil }) == nil {
			time.Sleep(200 * time.Millisecond) // until the port is closed
		}
		_, err := conn.Exec(t.Context(), "SELECT pg_sleep(2); COMMIT")
		if _, late := conn.Exec(t.Context(), "SELECT pg_sleep(100)"); late == nil {
			err = errors.New("the session has outlived the balancer")
		}
		ended <- err
	}()
	harness.Run(t, remove...).Want(t, 0)
	harness.Must(t, <-ended)
	fixturelab.MustRunSQL(t, c.Leader(t), "app", "TABLE drained")
	wantRemoved(t, c, "lb1")
	c.Site(t).Want(t, 0) // which brings it back
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
}

func removeLeaderFromEtcd(t *testing.T, c *harness.Cluster) {
	leader := c.Leader(t)
	out := harness.Run(t, "remove-node.yml", "-i", c.Inventory(), "-t", "etcd", "-e", "host="+leader.Name).Want(t, 0)
	if strings.Contains(out.Output(), "the inventory does not have it") || c.Leader(t) != leader {
		t.Errorf("%s is no longer taken for the leader:\n%s", leader.Name, out.Output())
	}
	status := harness.Run(t, "status", "-i", c.Inventory()).WantMentions(t, "out of the group etcd")
	t.Logf("%s\n%s", out.Output(), status.Stdout)
}
