package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/runner"
)

// Followed returns why the previous leader is not yet following a new leader on a later timeline, or "" if it is.
func Followed(snapshot rest.Snapshot, previous string, timeline int) string {
	c, ok := snapshot.Clusters[previous]
	if !ok {
		return snapshot.Silent[previous].Error()
	}
	name := c.Leader()
	if name == "" || name == previous {
		return "there is no new leader yet"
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

// Unequal reports version differences between the members, and pending restarts. It ignores a delayed replica's pending
// restart, since that restart may have to wait.
func Unequal(snapshot rest.Snapshot, delayed ...string) []string {
	var refusals []string
	for _, name := range slices.Sorted(maps.Keys(snapshot.Nodes)) {
		if snapshot.Nodes[name].PendingRestart && !slices.Contains(delayed, name) {
			refusals = append(refusals, name+" needs a restart of PostgreSQL: run site.yml")
		}
	}
	return append(refusals, Versions(snapshot)...)
}

// Versions reports version differences between the members. It skips members whose server is not running.
func Versions(snapshot rest.Snapshot) []string { return observe.ListTexts(FindMixedVersions(snapshot)) }

// FindMixedVersions is Versions for the status.
func FindMixedVersions(snapshot rest.Snapshot) (findings []runner.Finding) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(snapshot.Nodes)), func(name string) bool {
		return snapshot.Nodes[name].ServerVersion == 0
	})
	for _, name := range names {
		n, first := snapshot.Nodes[name], snapshot.Nodes[names[0]]
		if n.ServerVersion != first.ServerVersion || n.Patroni.Version != first.Patroni.Version {
			detail := fmt.Sprintf("%s runs PostgreSQL %s under Patroni %s, but %s runs %s under %s.",
				names[0], rest.VersionText(first.ServerVersion), first.Patroni.Version,
				name, rest.VersionText(n.ServerVersion), n.Patroni.Version)
			f := runner.Finding{Code: fault.VersionsDiffer, Object: name}
			f = f.Cure(names[0]+" and "+name+" run different versions", advice.Run("rolling-upgrade.yml"))
			findings = append(findings, f.Explain("%s", detail))
		}
	}
	return findings
}

// Unsynchronized returns a message if the cluster could have a synchronous replica but has none. Otherwise it returns
// "".
func Unsynchronized(c rest.Cluster, snapshot rest.Snapshot) string {
	if c.Standby() { // a standby cluster has no commits of its own
		return ""
	}
	leader, ok := snapshot.Nodes[c.Leader()]
	if !ok {
		return "the leader does not report which replicas it streams to"
	}
	var could []string
	for _, m := range c.Members {
		if m.Synchronous() {
			return ""
		}
		// A cascading replica, or one that is catching up, cannot confirm commits.
		if leader.SendsTo(m.Name) && !m.HoldsLock() && !rest.On(m.Tags["nosync"]) {
			could = append(could, m.Name)
		}
	}
	// Without an eligible replica the leader continues alone, as far as its settings allow.
	if len(could) == 0 {
		return ""
	}
	return "none of " + strings.Join(could, ", ") + " is synchronous yet"
}

// RefuseBeforeLeader refuses to restart a replica with a lower setting while the leader still runs with the higher one:
// the replica would wait until the leader is restarted.
func RefuseBeforeLeader(lower []string, snapshot rest.Snapshot) error {
	if leader := WaitingLeader(lower, snapshot); leader != "" {
		return LeaderComesFirst(leader, lower)
	}
	return nil
}

// WaitingLeader returns the leader if it has a restart pending for one of the lowered settings, and "" otherwise.
// Patroni 3 does not report which settings are pending, so with that version any pending restart counts.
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

// LeaderComesFirst returns the refusal for restarting a replica before its leader.
func LeaderComesFirst(leader string, lower []string) error {
	return runner.Refusing("the leader %s still runs with a higher value than etcd has for %s", leader,
		strings.Join(lower, ", ")).
		Because("a replica cannot have a lower value than its leader").
		Next("to restart the leader before the replicas, include all database hosts, and run `pgrun restart.yml`")
}
