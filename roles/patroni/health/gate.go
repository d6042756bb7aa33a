// Package health evaluates the state that a cluster's members report: whether one of them can be taken out of service,
// temporarily or permanently, and which replica takes over. It sends no requests.
package health

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// maxLag is how many bytes a replica may lag when a member is taken out of service.
const maxLag = 10 << 20

// Gate holds the health conditions that must be met before and after a member is restarted.
type Gate struct {
	Members     []string // of the inventory
	Synchronous bool     // a synchronous replica is required
	ModeOff     bool     // synchronous_mode is off, so there can be no synchronous replica
	Tags        map[string]map[string]any
	Spared      string // the replica to restart, which need not be healthy
	// Delayed lists the inventory's delayed replicas. They only have to be running: they lag on purpose, and resume
	// streaming only after replaying the WAL they have.
	Delayed []string
	Sites   Sites // nil unless a synchronous replica at another site is required
}

// Refusals returns the conditions that a snapshot does not meet, each with advice.
func (g Gate) Refusals(snapshot rest.Snapshot) []string {
	if len(snapshot.Silent) > 0 {
		return unreachableRefusals(snapshot)
	}
	leader, refused := g.Leader(snapshot)
	if refused != "" {
		return []string{refused}
	}
	cluster := snapshot.Clusters[leader]
	refusals := Quiet(cluster)
	for _, m := range cluster.Members {
		if !slices.Contains(g.Members, m.Name) {
			refusals = append(refusals, ExtraMember(m.Name))
		}
	}
	for _, name := range g.Members {
		refusals = append(refusals, g.memberRefusals(name, cluster, snapshot)...)
	}
	if g.LacksStandby(cluster) {
		refusals = append(refusals, g.noStandby())
	} else if why := g.Sites.Unconfirmed(cluster, snapshot); why != "" && !cluster.Standby() {
		refusals = append(refusals, why+": wait until one has caught up; if this persists, run site.yml")
	}
	return refusals
}

// statusAdvice is the advice for an unhealthy member. Only its own logs show whether the problem is temporary.
const statusAdvice = ": wait, or see whether `pgrun status` reports a persistent cause"

// Faults is like Refusals, but for the output of pgrun status. It omits the advice to run pgrun status.
func (g Gate) Faults(snapshot rest.Snapshot) []string {
	faults := g.Refusals(snapshot)
	for i, fault := range faults {
		faults[i] = strings.TrimSuffix(fault, statusAdvice)
	}
	return faults
}

// LacksStandby reports whether a synchronous replica is required but missing.
func (g Gate) LacksStandby(cluster rest.Cluster) bool {
	return g.Synchronous && len(g.Members) > 1 && !cluster.Standby() &&
		!slices.ContainsFunc(cluster.Members, rest.Member.Synchronous)
}

func (g Gate) noStandby() string {
	if g.ModeOff {
		return "synchronous_mode is off, but the inventory enables it: run site.yml"
	}
	return "there is no synchronous replica, so a commit would wait or could be lost: wait until one has caught up, " +
		"see `patronictl list`. If a replica has caught up and this persists, run `systemctl reload patroni` on the leader"
}

func (g Gate) memberRefusals(name string, cluster rest.Cluster, snapshot rest.Snapshot) []string {
	m, ok := cluster.Member(name)
	if !ok {
		return []string{name + " is not a member in etcd: run site.yml"}
	}
	if name == g.Spared && !m.HoldsLock() {
		return nil
	}
	refusals := g.entryRefusals(m, cluster, snapshot.Senders())
	// The state in etcd dates from the member's last HA loop, so check the live state too.
	if n := snapshot.Nodes[name]; n.State != "running" {
		refusals = append(refusals, fmt.Sprintf("PostgreSQL of %s is %s"+statusAdvice, name, n.State))
	}
	return refusals
}

// Leader returns the leader, provided that every member reads the same leader from etcd and the members' own statuses
// agree.
func (g Gate) Leader(snapshot rest.Snapshot) (name, refused string) {
	reporters := map[string][]string{}
	for _, reporter := range slices.Sorted(maps.Keys(snapshot.Clusters)) {
		leaders := strings.Join(snapshot.Clusters[reporter].Leaders(), " and ")
		reporters[leaders] = append(reporters[leaders], reporter)
	}
	if len(reporters) != 1 {
		var texts []string
		for _, leaders := range slices.Sorted(maps.Keys(reporters)) {
			texts = append(texts, fmt.Sprintf("%s report %q", strings.Join(reporters[leaders], ", "), leaders))
		}
		return "", "the members do not agree on the leader (" + strings.Join(texts, "; ") + "): a failover may be under way; wait and run again"
	}
	for leaders := range reporters {
		name = leaders
	}
	if name != "" && !slices.Contains(g.Members, name) && !strings.Contains(name, " and ") {
		return "", naming.Shown(name) + " is the leader. " + ExtraMember(name)
	}
	if _, ok := snapshot.Nodes[name]; !ok {
		return "", fmt.Sprintf("there is no single leader (%q): see `patronictl list` and the logs of Patroni and etcd", name)
	}
	for _, other := range slices.Sorted(maps.Keys(snapshot.Nodes)) {
		if snapshot.Nodes[other].HoldsLock() != (other == name) {
			return "", fmt.Sprintf("etcd names %s as the leader, but PostgreSQL of %s is %s: a failover may be under way; wait and run again", name, other, snapshot.Nodes[other].Role)
		}
	}
	return name, ""
}

// Quiet returns refusals if someone else has paused Patroni or scheduled a switchover.
func Quiet(cluster rest.Cluster) []string {
	var refusals []string
	if cluster.Pause {
		refusals = append(refusals, "Patroni is paused: find out who paused it and why, then run `pgrun resume.yml`")
	}
	if what := cluster.Scheduled(); what != "" {
		refusals = append(refusals, what+": wait for it, or cancel it with "+Unschedule)
	}
	return refusals
}

// Unschedule is the command that cancels a scheduled switchover.
const Unschedule = "`patronictl flush <cluster> switchover`"

func (g Gate) entryRefusals(m rest.Member, cluster rest.Cluster, senders []rest.Sender) []string {
	var refusals []string
	add := func(format string, args ...any) { refusals = append(refusals, m.Name+" "+fmt.Sprintf(format, args...)) }
	if scheduled := m.Scheduled(); scheduled != "" {
		add("has a restart scheduled (%s): wait for it, or cancel it with `patronictl flush <cluster> restart`", scheduled)
	}
	if slices.Contains(g.Delayed, m.Name) {
		return refusals // skip the tag check too: a leader that is to become delayed gets the tags only after a switchover
	}
	for _, tag := range []string{"nofailover", "nosync", "noloadbalance"} {
		if wanted := g.Tags[m.Name]; wanted != nil && rest.On(m.Tags[tag]) != rest.On(wanted[tag]) {
			add("has the tag %s: %v, but the inventory specifies %v: it may be left over from an interrupted maintenance; "+
				"run site.yml", tag, rest.On(m.Tags[tag]), rest.On(wanted[tag]))
		}
	}
	if m.HoldsLock() {
		if !m.Runs() {
			add("is the leader, but is %s"+statusAdvice, m.State)
		}
		return refusals
	}
	leader, _ := cluster.Member(cluster.Leader())
	if why := Behind(m, leader, senders); why != "" {
		add("%s", why)
	}
	return refusals
}

// Behind returns why a replica has not caught up with its leader, or "" if it has.
func Behind(m, leader rest.Member, senders []rest.Sender) string {
	switch {
	case !m.Streams(senders):
		return fmt.Sprintf("is %s and does not stream"+statusAdvice, m.State)
	case m.Timeline != leader.Timeline && m.Timeline != 0:
		return fmt.Sprintf("is on timeline %d, but the leader is on %d: wait, or reinitialize it with `patronictl reinit`",
			m.Timeline, leader.Timeline)
	case m.Lag < 0 || m.Lag > maxLag:
		return fmt.Sprintf("has a lag %s, but at most %d bytes are allowed: wait until it has caught up", m.Lag, maxLag)
	}
	return ""
}

// ExtraMember returns the message for a member that is missing from the inventory.
func ExtraMember(name string) string {
	return fmt.Sprintf("%s is a member of the cluster, but the inventory does not have it in the group postgres: it can "+
		"become the leader, but no balancer would route to it. Add it back to the inventory, or remove it from "+
		"the cluster: %s", naming.Shown(name), naming.Removal(naming.Handle(name)))
}

// Refuse refuses unless the snapshot meets all of g's health conditions.
func (g Gate) Refuse(snapshot rest.Snapshot) error {
	err := Refuse(g.Refusals(snapshot))
	for _, cause := range snapshot.Silent {
		if err != nil && modules.HostGone(cause) {
			return &goneError{err, cause}
		}
	}
	return err
}

// goneError is a refusal caused by a host that is gone, so waiting will not help. Its message is that of the refusal.
type goneError struct {
	error
	cause error
}

func (e *goneError) Unwrap() []error { return []error{e.error, e.cause} }

// Refuse refuses for the reasons given, if there are any.
func Refuse(refusals []string) error {
	if len(refusals) == 0 {
		return nil
	}
	return runner.Refuse("%s", strings.Join(refusals, "; "))
}

// unreachableRefusals returns one refusal for the members that did not respond, and another for the members that cannot
// read etcd. In the second case Patroni itself is healthy, so the advice points to etcd.
func unreachableRefusals(snapshot rest.Snapshot) []string {
	var silent, apart, refusals []string
	for _, name := range slices.Sorted(maps.Keys(snapshot.Silent)) {
		if lost := (*rest.NoEtcdError)(nil); errors.As(snapshot.Silent[name], &lost) {
			apart = append(apart, name)
		} else {
			silent = append(silent, name)
		}
	}
	if len(silent) > 0 {
		refusals = append(refusals, fmt.Sprintf("the REST API of %s does not respond (%v): look at `journalctl -u "+
			"patroni` there", strings.Join(silent, ", "), snapshot.Silent[silent[0]]))
	}
	if len(apart) > 0 {
		refusals = append(refusals, fmt.Sprintf("Patroni on %s cannot read etcd: look at `journalctl -u etcd` on the etcd "+
			"hosts, and check the network connection to them", strings.Join(apart, ", ")))
	}
	return refusals
}
