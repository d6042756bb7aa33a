// Package health judges what the members of a cluster say of themselves and of each
// other: whether one of them can be taken out for a moment or for good, and which
// replica takes over. It sends no requests.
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

// mostLag is how many bytes a replica may be behind when a member is taken out.
const mostLag = 10 << 20

// Gate is what must hold before a member is restarted, and after it.
type Gate struct {
	Members     []string // of the inventory
	Synchronous bool     // there must be a synchronous standby
	ModeOff     bool     // there can be none: the cluster runs with synchronous_mode off
	Tags        map[string]map[string]any
	Spared      string // the replica to restart, which need not be healthy
	// Delayed are the delayed replicas of the inventory. They only have to run: they are behind on purpose,
	// and stream again only when they have replayed the WAL that they have.
	Delayed []string
	Sites   Sites // nil unless there must be a synchronous standby at another site
}

// Refusals returns the conditions that a snapshot does not meet, each with what to
// do.
func (g Gate) Refusals(snapshot rest.Snapshot) []string {
	if len(snapshot.Silent) > 0 {
		return silence(snapshot)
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
		refusals = append(refusals, g.ofMember(name, cluster, snapshot)...)
	}
	if g.LacksStandby(cluster) {
		refusals = append(refusals, g.noStandby())
	} else if why := g.Sites.Unconfirmed(cluster, snapshot); why != "" && !cluster.Standby() {
		refusals = append(refusals, why+": wait until one has caught up; if this lasts, run site.yml")
	}
	return refusals
}

// askStatus is the advice for a member that is not well. Only its own logs show whether that passes.
const askStatus = ": wait, or see whether `pgrun status` names a lasting cause"

// Faults are the refusals as pgrun status shows them, where a member that is not well gives the advice.
func (g Gate) Faults(snapshot rest.Snapshot) []string {
	faults := g.Refusals(snapshot)
	for i, fault := range faults {
		faults[i] = strings.TrimSuffix(fault, askStatus)
	}
	return faults
}

// LacksStandby reports whether there must be a synchronous standby, and is none.
func (g Gate) LacksStandby(cluster rest.Cluster) bool {
	return g.Synchronous && len(g.Members) > 1 && !cluster.Standby() &&
		!slices.ContainsFunc(cluster.Members, rest.Member.Synchronous)
}

func (g Gate) noStandby() string {
	if g.ModeOff {
		return "synchronous_mode is off and the inventory wants it: run site.yml"
	}
	return "there is no synchronous standby, so a commit would wait or could be lost: " +
		"wait until one has caught up, see `patronictl list`. " +
		"If one has, and this lasts, run `systemctl reload patroni` on the leader"
}

func (g Gate) ofMember(name string, cluster rest.Cluster, snapshot rest.Snapshot) []string {
	m, ok := cluster.Member(name)
	if !ok {
		return []string{name + " is not a member in etcd: run site.yml"}
	}
	if name == g.Spared && !m.HoldsLock() {
		return nil
	}
	refusals := g.member(m, cluster, snapshot.Senders())
	// What etcd has of a member is as old as the member's last loop.
	if n := snapshot.Nodes[name]; n.State != "running" {
		refusals = append(refusals, fmt.Sprintf("PostgreSQL of %s is %s"+askStatus, name, n.State))
	}
	return refusals
}

// Leader returns the member that leads by all accounts: by etcd as each member
// reads it, and by what the members say of themselves.
func (g Gate) Leader(snapshot rest.Snapshot) (name, refused string) {
	tellers := map[string][]string{}
	for _, teller := range slices.Sorted(maps.Keys(snapshot.Clusters)) {
		leaders := strings.Join(snapshot.Clusters[teller].Leaders(), " and ")
		tellers[leaders] = append(tellers[leaders], teller)
	}
	if len(tellers) != 1 {
		var texts []string
		for _, leaders := range slices.Sorted(maps.Keys(tellers)) {
			texts = append(texts, fmt.Sprintf("%s say %q", strings.Join(tellers[leaders], ", "), leaders))
		}
		return "", "the members do not agree on the leader (" + strings.Join(texts, "; ") + "): a failover may be under way; wait and run again"
	}
	for leaders := range tellers {
		name = leaders
	}
	if name != "" && !slices.Contains(g.Members, name) && !strings.Contains(name, " and ") {
		return "", naming.Shown(name) + " leads. " + ExtraMember(name)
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

// Quiet refuses while something is under way that somebody else has begun.
func Quiet(cluster rest.Cluster) []string {
	var refusals []string
	if cluster.Pause {
		refusals = append(refusals, "Patroni is paused: find out who did it and why, then `patronictl resume`")
	}
	if what := cluster.Scheduled(); what != "" {
		refusals = append(refusals, what+": wait for it, or "+Unschedule)
	}
	return refusals
}

// Unschedule is the command that cancels a scheduled switchover.
const Unschedule = "`patronictl flush <cluster> switchover`"

func (g Gate) member(m rest.Member, cluster rest.Cluster, senders []rest.Sender) []string {
	var refusals []string
	add := func(format string, args ...any) { refusals = append(refusals, m.Name+" "+fmt.Sprintf(format, args...)) }
	if scheduled := m.Scheduled(); scheduled != "" {
		add("has a restart scheduled (%s): wait for it, or `patronictl flush <cluster> restart`", scheduled)
	}
	if slices.Contains(g.Delayed, m.Name) {
		return refusals // nor do its tags count: a leader gets them only after it has handed over
	}
	for _, tag := range []string{"nofailover", "nosync", "noloadbalance"} {
		if wanted := g.Tags[m.Name]; wanted != nil && rest.On(m.Tags[tag]) != rest.On(wanted[tag]) {
			add("has the tag %s: %v, and the inventory says %v: it may be left over from an interrupted maintenance; run site.yml", tag, rest.On(m.Tags[tag]), rest.On(wanted[tag]))
		}
	}
	if m.HoldsLock() {
		if !m.Runs() {
			add("leads and is %s"+askStatus, m.State)
		}
		return refusals
	}
	leader, _ := cluster.Member(cluster.Leader())
	if why := Behind(m, leader, senders); why != "" {
		add("%s", why)
	}
	return refusals
}

// Behind says why a replica is not close to its leader; "" means that it is.
func Behind(m, leader rest.Member, senders []rest.Sender) string {
	switch {
	case !m.Streams(senders):
		return fmt.Sprintf("is %s and does not stream"+askStatus, m.State)
	case m.Timeline != leader.Timeline && m.Timeline != 0:
		return fmt.Sprintf("is on timeline %d and the leader on %d: wait, or `patronictl reinit` it", m.Timeline, leader.Timeline)
	case m.Lag < 0 || m.Lag > mostLag:
		return fmt.Sprintf("has a lag %s, and %d are allowed: wait until it has caught up", m.Lag, mostLag)
	}
	return ""
}

// ExtraMember says what to do about a member that the inventory does not have.
func ExtraMember(name string) string {
	return fmt.Sprintf("%s is a member of the cluster, and the inventory does not have it in the group postgres: it can become the leader, and no balancer would lead to it. "+
		"Bring it back into the inventory, or take it out of the cluster: %s", naming.Shown(name), naming.Removal(naming.Handle(name)))
}

// Refuse refuses unless the snapshot meets all conditions.
func (g Gate) Refuse(snapshot rest.Snapshot) error {
	err := Refuse(g.Refusals(snapshot))
	for _, cause := range snapshot.Silent {
		if err != nil && modules.HostGone(cause) {
			return &goneError{err, cause}
		}
	}
	return err
}

// goneError is a refusal because of a host that does not answer, which waiting does not
// change. Its text is that of the refusal.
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

// silence says which members did not answer, and which cannot read etcd. Patroni itself is well on
// those, so an operator has to look elsewhere.
func silence(snapshot rest.Snapshot) []string {
	var silent, apart, refusals []string
	for _, name := range slices.Sorted(maps.Keys(snapshot.Silent)) {
		if lost := (*rest.NoEtcdError)(nil); errors.As(snapshot.Silent[name], &lost) {
			apart = append(apart, name)
		} else {
			silent = append(silent, name)
		}
	}
	if len(silent) > 0 {
		refusals = append(refusals, fmt.Sprintf("the REST API of %s does not answer (%v): "+
			"look at `journalctl -u patroni` there", strings.Join(silent, ", "), snapshot.Silent[silent[0]]))
	}
	if len(apart) > 0 {
		refusals = append(refusals, fmt.Sprintf("Patroni on %s cannot read etcd: "+
			"look at `journalctl -u etcd` on etcd's hosts, and at the network to them", strings.Join(apart, ", ")))
	}
	return refusals
}
