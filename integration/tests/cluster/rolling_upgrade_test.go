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

// TestRollingUpgrade upgrades from an older point release, and from the previous Debian release's etcd and Patroni, to
// the newest versions while a client writes. TestExamples does the same on other topologies and on bookworm.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "upgrade", Older: true, Ready: true})
	c.Site(t).Want(t, 0)
	older := c.RunningVersions(t)
	timeline := lab.Leader(c.AwaitMembers(t, time.Minute)).Timeline
	checkDifferingMirrors(t, c)
	if err := c.Publish(t.Context()); err != nil {
		t.Fatal(err)
	}
	harness.Run(t, "rolling-upgrade.yml", "-i", c.Inventory(), "--check", "--output", "json").Want(t, 7)
	stopsAtTheFirstBadHost(t, c)

	w := c.StartWriting(t, "upgrade")
	r := c.RollingUpgrade(t).Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "rolling upgrade", harness.SwitchoverGap)
	checkUpgradeReport(t, c, r)
	t.Logf("measured: rolling upgrade of %d hosts: %.1f s", len(c.Hosts), r.Took.Seconds())

	after, newer := c.AwaitMembers(t, time.Minute), c.RunningVersions(t)
	for what, version := range newer {
		if version == older[what] || older[what] == "" {
			t.Errorf("%s: %q runs, and before %q", what, version, older[what])
		}
	}
	t.Logf("measured: versions that run: %v, then %v", older, newer)
	if n := lab.Leader(after).Timeline - timeline; n != 1 {
		t.Errorf("the timeline advanced by %d, want one switchover", n)
	}
	before := c.Invocations(t)
	c.RollingUpgrade(t).WantUnchanged(t, len(c.Hosts))
	c.WantNoRestarts(t, before)
	harness.QuorumMode(t, c, older)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

// checkDifferingMirrors upgrades while one host's mirror is ahead. The run must change nothing, and report which host
// sees which version.
func checkDifferingMirrors(t *testing.T, c *harness.Cluster) {
	ahead := c.Databases()[0]
	if err := ahead.Publish(t.Context()); err != nil {
		t.Fatal(err)
	}
	first := "postgresql-" + c.Postgres()
	if c.Former() != "" {
		first = "etcd-server" // it is upgraded earlier
	}
	r := c.RollingUpgrade(t).Want(t, harness.ExitRefused).WantOutput(t,
		"the hosts differ, so the action runs on none of them: "+first)
	if changes := r.Changes(); len(changes) > 0 {
		t.Errorf("changed:\n%s", strings.Join(changes, "\n"))
	}
}

// checkUpgradeReport checks that the report has each host's new versions, one switchover, and the length of the write
// outage.
func checkUpgradeReport(t *testing.T, c *harness.Cluster, r harness.Result) {
	reported := map[string]string{}
	longest := int64(0)
	for _, e := range r.Events {
		if e.Event == "report" {
			reported[e.Host], longest = reported[e.Host]+e.Why+"; ", max(longest, e.MS)
		}
	}
	switchovers := 0
	for _, h := range c.Hosts {
		acted := slices.ContainsFunc(r.Changes(), func(change string) bool { return strings.HasPrefix(change, h.Name+" ") })
		if strings.Contains(reported[h.Name], " -> ") != acted {
			t.Errorf("%s reports %q, and whether it changed anything is %t", h.Name, reported[h.Name], acted)
		}
		if strings.Contains(reported[h.Name], "after a switchover to") {
			switchovers++
		}
	}
	gap := time.Duration(longest) * time.Millisecond
	t.Logf("measured: pgrun's own report of the longest gap: %.2f s; %v", gap.Seconds(), reported)
	if switchovers != 1 || gap == 0 {
		t.Errorf("%d switchovers, longest gap %s", switchovers, gap)
	}
	harness.CheckGap(t, "the gap that pgrun reports", gap, harness.SwitchoverGap)
}

// stopsAtTheFirstBadHost upgrades while one replica cannot install packages. The run must stop at that host and explain
// how to continue, leave the leader untouched, and leave no member drained.
func stopsAtTheFirstBadHost(t *testing.T, c *harness.Cluster) {
	leader := c.Leader(t)
	var bad *lab.Host
	for _, h := range c.Databases() {
		if h.Name != leader.Name {
			bad = h
		}
	}
	programs := "/usr/lib/postgresql"
	if c.Former() != "" {
		programs = "/usr/lib/python3/dist-packages/patroni" // a newer Patroni is certain to exist
	}
	harness.Exec(t, bad, "mount", "--bind", programs, programs)
	harness.Exec(t, bad, "mount", "-o", "remount,bind,ro", programs)
	w := c.StartWriting(t, "stopped")
	r := c.RollingUpgrade(t).Want(t, 2).WantOutput(t, "stopped at "+bad.Name)
	w.Finish(t, "rolling upgrade stopped", time.Second)
	for _, change := range r.Changes() {
		if strings.HasPrefix(change, leader.Name+" patroni: ") && !strings.Contains(change, "packages") {
			t.Errorf("the leader was touched: %s", change)
		}
	}
	harness.Exec(t, bad, "umount", programs)
	members := c.AwaitMembers(t, time.Minute)
	if now := lab.Leader(members).Name; now != leader.Name {
		t.Errorf("the leader changed from %s to %s", leader.Name, now)
	}
	for _, m := range members {
		if len(m.Tags) > 0 {
			t.Errorf("%s is left drained: %v", m.Name, m.Tags)
		}
	}
}
