package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// Followed says what is missing until the previous leader follows another on a
// later timeline; "" means nothing.
func Followed(snapshot rest.Snapshot, previous string, timeline int) string {
	c, ok := snapshot.Clusters[previous]
	if !ok {
		return snapshot.Silent[previous].Error()
	}
	name := c.Leader()
	if name == "" || name == previous {
		return "no other leads yet"
	}
	leader, _ := c.Member(name)
	m, _ := c.Member(previous)
	switch {
	case !leader.Runs() || !snapshot.Nodes[name].HoldsLock():
		return name + " is not up as the leader yet"
	case leader.Timeline <= timeline && !c.Standby():
		return fmt.Sprintf("%s is still on timeline %d", name, leader.Timeline)
	case !m.Streams(snapshot.Senders()) || m.Timeline != leader.Timeline:
		return previous + " is " + m.State + " and does not stream on the new timeline yet"
	}
	return ""
}

// Unequal returns the differences between the members, and what is pending. A delayed
// replica may have to wait with its restart.
func Unequal(snapshot rest.Snapshot, delayed ...string) []string {
	var refusals []string
	for _, name := range slices.Sorted(maps.Keys(snapshot.Nodes)) {
		if snapshot.Nodes[name].PendingRestart && !slices.Contains(delayed, name) {
			refusals = append(refusals, name+" needs a restart of PostgreSQL: run site.yml")
		}
	}
	return append(refusals, Versions(snapshot)...)
}

// Versions returns the differences between what the members run. One without a server has none.
func Versions(snapshot rest.Snapshot) []string {
	var refusals []string
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(snapshot.Nodes)), func(name string) bool { return snapshot.Nodes[name].ServerVersion == 0 })
	for _, name := range names {
		n, first := snapshot.Nodes[name], snapshot.Nodes[names[0]]
		if n.ServerVersion != first.ServerVersion || n.Patroni.Version != first.Patroni.Version {
			refusals = append(refusals, fmt.Sprintf("%s runs PostgreSQL %s under Patroni %s, and %s %s under %s: run the rolling upgrade again",
				names[0], rest.VersionText(first.ServerVersion), first.Patroni.Version, name, rest.VersionText(n.ServerVersion), n.Patroni.Version))
		}
	}
	return refusals
}

// Unsynchronized says why commits wait for no standby although they could; ""
// means that all is well. Only the leader's own senders count: a replica that
// catches up, or streams from another replica, confirms nothing. When no replica
// streams, the leader goes on alone, as its settings allow.
func Unsynchronized(c rest.Cluster, snapshot rest.Snapshot) string {
	if c.Standby() { // it has no commits of its own
		return ""
	}
	leader, ok := snapshot.Nodes[c.Leader()]
	if !ok {
		return "the leader does not say to which replicas it streams"
	}
	var could []string
	for _, m := range c.Members {
		if m.Synchronous() {
			return ""
		}
		if leader.SendsTo(m.Name) && !m.HoldsLock() && !rest.On(m.Tags["nosync"]) {
			could = append(could, m.Name)
		}
	}
	if len(could) == 0 {
		return ""
	}
	return "none of " + strings.Join(could, ", ") + " is yet"
}

// RefuseBeforeLeader refuses to restart a replica with a lower setting while the
// leader still runs with the higher one: the replica would wait until somebody
// restarts the leader.
func RefuseBeforeLeader(lower []string, snapshot rest.Snapshot) error {
	if leader := WaitingLeader(lower, snapshot); leader != "" {
		return LeaderComesFirst(leader, lower)
	}
	return nil
}

// WaitingLeader returns the leader if it waits for a restart with lower settings,
// else "". Patroni 3 does not say which settings wait, so any restart counts
// there.
func WaitingLeader(lower []string, snapshot rest.Snapshot) string {
	for _, name := range slices.Sorted(maps.Keys(snapshot.Nodes)) {
		n := snapshot.Nodes[name]
		of := slices.ContainsFunc(lower, func(setting string) bool { _, ok := n.Reason[setting]; return ok })
		if n.TakesWrites() && n.PendingRestart && (of || len(n.Reason) == 0) {
			return name
		}
	}
	return ""
}

// LeaderComesFirst refuses what would restart a replica before its leader.
func LeaderComesFirst(leader string, lower []string) error {
	return runner.Refusing("%s leads and still runs with more than what etcd says for %s", leader,
		strings.Join(lower, ", ")).
		Because("a replica cannot have less than its leader").
		Next("run `pgrun restart.yml` on all database hosts first, which restarts the leader before the replicas")
}
