//go:build integration

package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// changeDynamicSetting checks that a dynamic setting is applied in one request and restarts nothing.
func changeDynamicSetting(t *testing.T, c *harness.Cluster) {
	before, members := c.Invocations(t), c.AwaitMembers(t, time.Minute)
	overlay := c.Overlay(t, "patroni: {ttl: 24}")
	plan, r := runAnnounced(t, c, "-i", overlay)
	if len(plan) > 0 {
		t.Errorf("the check announces %q", plan)
	}
	var patches []string
	for _, change := range r.Changes() {
		if strings.HasSuffix(change, "patroni: cluster-wide settings") {
			patches = append(patches, change)
		}
	}
	if len(patches) != 1 {
		t.Errorf("want one host to change the cluster-wide settings; got %d in:\n%s", len(patches),
			strings.Join(r.Changes(), "\n"))
	}
	c.WantNoRestarts(t, before)
	if after := c.AwaitMembers(t, time.Minute); lab.Leader(after).Timeline != lab.Leader(members).Timeline {
		t.Errorf("the leader changed: %+v", after)
	}
	if config := harness.Exec(t, c.Databases()[0], "runuser", "-u", "postgres", "--", "patronictl", "-c",
		"/etc/patroni/config.yml", "show-config"); !strings.Contains(config, "ttl: 24") {
		t.Errorf("the cluster's configuration has no ttl: 24:\n%s", config)
	}
	c.Site(t, "-i", overlay).WantUnchanged(t, len(c.Hosts))
	c.Site(t).Want(t, 0) // restore the state that the next step expects
}

// changeRestartSetting checks that a setting that needs a restart is applied one host at a time, and to the leader
// last, after a switchover.
func changeRestartSetting(t *testing.T, c *harness.Cluster) {
	former := c.Leader(t)
	overlay := c.Overlay(t, "postgres: {parameters: {max_connections: 234}}")
	w := c.StartWriting(t, "restarts")
	if plan, _ := runAnnounced(t, c, "-i", overlay); len(plan) != len(c.Databases()) || plan[len(plan)-1] != "patroni on "+
		former.Name {
		t.Errorf("the check announces %q", plan)
	}
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "max_connections changed", harness.SwitchoverGap)
	c.AwaitMembers(t, time.Minute)

	var times []string
	for _, h := range c.Databases() {
		if got := harness.SQL(t, h, "show max_connections"); got != "234" {
			t.Errorf("%s runs with max_connections %s", h.Name, got)
		}
		times = append(times, harness.SQL(t, h, "select extract(epoch from pg_postmaster_start_time())::numeric(20,3)")+" "+
			h.Name)
	}
	slices.Sort(times)
	if !strings.HasSuffix(times[len(times)-1], " "+former.Name) {
		t.Errorf("%s was the leader and should come last: %v", former.Name, times)
	}
	c.Site(t, "-i", overlay).WantUnchanged(t, len(c.Hosts))
}

// changeEtcdFlag checks that a changed etcd flag restarts the etcd members one at a time, without affecting PostgreSQL.
func changeEtcdFlag(t *testing.T, c *harness.Cluster) {
	members, before := c.AwaitMembers(t, time.Minute), listStartTimes(t, c, "etcd.service")
	overlay := c.Overlay(t, "postgres: {parameters: {max_connections: 234}}\netcd: {quota_mb: 4096}")
	w := c.StartWriting(t, "etcd_flag")
	plan, r := runAnnounced(t, c, "-i", overlay)
	slices.Sort(plan)
	if want := []string{"etcd on db1", "etcd on db2", "etcd on db3"}; !slices.Equal(plan, want) {
		t.Errorf("the check announces %q, want %q", plan, want)
	}
	w.Finish(t, "etcd flag changed", 2*time.Second)

	after := listStartTimes(t, c, "etcd.service")
	seen := map[string]bool{}
	for name, time := range after {
		if time == before[name] {
			t.Errorf("%s: etcd still runs with the old flag", name)
		}
		if seen[time] {
			t.Errorf("two members started at once: %v", after)
		}
		seen[time] = true
	}
	if now := c.AwaitMembers(t, time.Minute); lab.Leader(now).Timeline != lab.Leader(members).Timeline {
		t.Errorf("a failover happened: %+v\n%s", now, strings.Join(r.Changes(), "\n"))
	}
	c.Site(t, "-i", overlay).WantUnchanged(t, len(c.Hosts))
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
}
