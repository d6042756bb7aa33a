//go:build integration

package members

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestLostEtcd deletes all of etcd's data, and one host's PostgreSQL data too. That host must not bootstrap an empty
// cluster under the old name. After following the refusal's advice, it must be a replica of the old cluster.
func TestLostEtcd(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "lostetcd", Ready: true, Hosts: []string{"db1", "db2", "db3"}})
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	newest := c.Leader(t)
	others := slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h.Name == newest.Name })
	empty := others[0]
	harness.SQL(t, newest, "create table kept as select 42 as n")
	id := systemID(t, newest)

	loseEtcd(t, c, append(others, newest))
	harness.Exec(t, empty, "sh", "-c", "rm -r /var/lib/postgresql/*/*")

	// One host with data is enough for a refusal, and which one is named is random.
	r := c.Site(t).Want(t, harness.ExitRefused)
	r.WantOutput(t, "this host holds no data, ").WantOutput(t, " does (system identifier "+id+")").WantOutput(t,
		"systemctl start patroni")
	for _, h := range c.Databases() {
		if state := harness.Exec(t, h, "systemctl", "show", "--property=ActiveState", "--value",
			"patroni.service"); state != "inactive" {
			t.Errorf("Patroni on %s is %s", h.Name, state)
		}
	}
	if t.Failed() {
		return
	}

	harness.Exec(t, newest, "systemctl", "start", "patroni")
	if leader := c.Leader(t); leader.Name != newest.Name {
		t.Fatalf("the leader is %s, want %s", leader.Name, newest.Name)
	}
	awaitLeaderSettings(t, c, newest)
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	for _, h := range c.Databases() {
		if got := harness.SQL(t, h, "select n from kept"); got != "42" {
			t.Errorf("%s has %q of the old data", h.Name, got)
		}
		if got := systemID(t, h); got != id {
			t.Errorf("%s has the system identifier %s, not %s", h.Name, got, id)
		}
	}
	if harness.SQL(t, empty, "select pg_is_in_recovery()") != "t" {
		t.Errorf("%s is not a replica", empty.Name)
	}
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

// awaitLeaderSettings waits until a new leader has written its settings to etcd, one HA loop after its promotion. Until
// then, Patroni responds to requests for them with 502.
func awaitLeaderSettings(t *testing.T, c *harness.Cluster, leader *lab.Host) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		out, err := leader.Exec(ctx, "runuser", "-u", "postgres", "--", "patronictl", "-c", "/etc/patroni/config.yml",
			"show-config")
		if err == nil && !strings.Contains(out, "ttl:") {
			err = fmt.Errorf("settings: %q", out)
		}
		return err
	})
}

func systemID(t *testing.T, h *lab.Host) string {
	t.Helper()
	return harness.SQL(t, h, "select system_identifier from pg_control_system()")
}

// loseEtcd stops Patroni in this order, and wipes etcd's data and pgrun's record of it.
func loseEtcd(t *testing.T, c *harness.Cluster, order []*lab.Host) {
	t.Helper()
	for _, h := range order {
		harness.Exec(t, h, "systemctl", "stop", "patroni")
	}
	for _, h := range order {
		harness.Exec(t, h, "systemctl", "stop", "etcd")
		harness.Exec(t, h, "sh", "-c", "rm -r /var/lib/etcd/* /var/lib/pgrun/etcd-*.json")
	}
}
