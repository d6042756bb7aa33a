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

// TestRollingUpgrade goes from an older point release, and from the former release's etcd and Patroni, to the newest
// while a client writes. TestExamples does it on other topologies and on bookworm.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "upgrade", Older: true})
	c.Site(t).Want(t, 0)
	older := c.RunningVersions(t)
	timeline := lab.Leader(c.AwaitMembers(t, time.Minute)).Timeline
	refusesUnlikeHosts(t, c)
	if err := c.Publish(t.Context()); err != nil {
		t.Fatal(err)
	}
	harness.Run(t, "rolling-upgrade.yml", "-i", c.Inventory(), "--check", "--output", "json").Want(t, 7)
	stopsAtTheFirstBadHost(t, c)

	w := c.StartWriting(t, "upgrade")
	r := c.RollingUpgrade(t).Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "rolling upgrade", harness.SwitchoverGap)
	reports(t, c, r)
	t.Logf("measured: rolling upgrade of %d hosts: %.1f s", len(c.Hosts), r.Took.Seconds())

	after, newer := c.AwaitMembers(t, time.Minute), c.RunningVersions(t)
	for what, version := range newer {
		if version == older[what] || older[what] == "" {
			t.Errorf("%s: %q runs, and before %q", what, version, older[what])
		}
	}
	t.Logf("measured: versions that run: %v, then %v", older, newer)
	if n := lab.Leader(after).Timeline - timeline; n != 1 {
		t.Errorf("the timeline went on by %d: one switchover was wanted", n)
	}
	before := c.Invocations(t)
	c.RollingUpgrade(t).WantUnchanged(t, len(c.Hosts))
	c.WantNoRestarts(t, before)
	harness.QuorumMode(t, c, older)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

// refusesUnlikeHosts upgrades while one host's mirror is ahead: nothing happens, and the run says which host sees what.
func refusesUnlikeHosts(t *testing.T, c *harness.Cluster) {
	ahead := c.Databases()[0]
	if err := ahead.Publish(t.Context()); err != nil {
		t.Fatal(err)
	}
	first := "postgresql-" + c.Postgres()
	if c.Former() != "" {
		first = "etcd-server" // whose turn comes before
	}
	r := c.RollingUpgrade(t).Want(t, harness.ExitRefused).WantOutput(t,
		"the hosts differ, so the action runs on none of them: "+first)
	if changes := r.Changes(); len(changes) > 0 {
		t.Errorf("changed:\n%s", strings.Join(changes, "\n"))
	}
}

// reports holds the report against the hosts: what each was upgraded to, one switchover, and how long writes were out.
func reports(t *testing.T, c *harness.Cluster, r harness.Result) {
	told := map[string]string{}
	longest := int64(0)
	for _, e := range r.Events {
		if e.Event == "report" {
			told[e.Host], longest = told[e.Host]+e.Why+"; ", max(longest, e.MS)
		}
	}
	switchovers := 0
	for _, h := range c.Hosts {
		acted := slices.ContainsFunc(r.Changes(), func(change string) bool { return strings.HasPrefix(change, h.Name+" ") })
		if strings.Contains(told[h.Name], " -> ") != acted {
			t.Errorf("%s reports %q, and whether it changed anything is %t", h.Name, told[h.Name], acted)
		}
		if strings.Contains(told[h.Name], "after a switchover to") {
			switchovers++
		}
	}
	gap := time.Duration(longest) * time.Millisecond
	t.Logf("measured: pgrun's own report of the longest gap: %.2f s; %v", gap.Seconds(), told)
	if switchovers != 1 || gap == 0 {
		t.Errorf("%d switchovers, longest gap %s", switchovers, gap)
	}
	harness.CheckBudget(t, "the gap that pgrun reports", gap, harness.SwitchoverGap)
}

// stopsAtTheFirstBadHost upgrades while one replica cannot take packages: the run ends there and says how to go on, the
// leader is not touched, and nothing is left drained.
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
		programs = "/usr/lib/python3/dist-packages/patroni" // there is a newer Patroni for certain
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
		t.Errorf("%s led, and now %s", leader.Name, now)
	}
	for _, m := range members {
		if len(m.Tags) > 0 {
			t.Errorf("%s is left drained: %v", m.Name, m.Tags)
		}
	}
}
