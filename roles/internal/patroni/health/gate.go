// Package health evaluates the state that a cluster's members report: whether one of them can be taken out of service,
// temporarily or permanently, and which replica takes over. It sends no requests.
package health

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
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
	// CatchingUp lists the replicas whose lag breaks no promise, as far as this host can tell. Only the status sets it.
	CatchingUp []string
	Sites      Sites // nil unless a synchronous replica at another site is required
}

// Refusals returns the conditions that a snapshot does not meet: the texts of Findings.
func (g Gate) Refusals(snapshot rest.Snapshot) []string {
	return observe.ListTexts(g.Findings(snapshot))
}

// CatchUpTime is how long a member may take to start and catch up after a run has changed the cluster.
const CatchUpTime = 2 * time.Minute

// breachOn classifies a broken promise that may pass by itself.
func breachOn(code fault.Code, hosts ...string) runner.Finding {
	return runner.Finding{Code: code, Layer: runner.LayerReplication, Broken: true, Settles: CatchUpTime, Hosts: hosts}
}

// Findings returns the conditions that a snapshot does not meet. Gates and the status both use it.
func (g Gate) Findings(snapshot rest.Snapshot) []runner.Finding {
	paused := PausedWithoutLeader(snapshot)
	if len(snapshot.Silent) > 0 {
		return append(paused, g.unreachableFindings(snapshot)...)
	}
	leader, f := g.findLeader(snapshot)
	if leader == "" {
		if f.Stops = runner.Writes; hasRunningLeader(snapshot) {
			f.Stops = 0
		}
		return append(paused, f)
	}
	cluster := snapshot.Clusters[leader]
	findings := paused
	if len(paused) == 0 {
		findings = whyNotQuiet(cluster, adviseCancel(leader, snapshot.Nodes[leader].Patroni.Scope, "switchover"))
	}
	for _, m := range cluster.Members {
		if !slices.Contains(g.Members, m.Name) {
			findings = append(findings, DescribeExtraMember(m.Name))
		}
	}
	for _, name := range g.Members {
		findings = append(findings, g.memberFindings(name, cluster, snapshot)...)
	}
	return append(findings, g.synchronousFindings(cluster, snapshot)...)
}

func hasRunningLeader(snapshot rest.Snapshot) bool {
	for name, n := range snapshot.Nodes {
		if n.HoldsLock() && n.Up() && snapshot.Clusters[name].Leader() == name {
			return true
		}
	}
	return false
}

// IsCandidate reports whether a replica is fit to be promoted if the leader were lost now.
func (g Gate) IsCandidate(m rest.Member, cluster rest.Cluster, snapshot rest.Snapshot) bool {
	leader, _ := cluster.Member(cluster.Leader())
	isBarred := rest.On(m.Tags["nofailover"]) || failoverPriority(m) <= 0 || slices.Contains(g.Delayed, m.Name)
	return !m.HoldsLock() && !isBarred && snapshot.Nodes[m.Name].Up() && Behind(m, leader, snapshot.Senders()) == ""
}

// synchronousFindings reports commits that no replica confirms, or none at another site.
func (g Gate) synchronousFindings(cluster rest.Cluster, snapshot rest.Snapshot) []runner.Finding {
	f := runner.Finding{Code: fault.NoSynchronousReplica, Layer: runner.LayerReplication, Hosts: g.Members}
	// Patroni chooses none while it is paused, or while no replica is eligible.
	if !g.ModeOff && !cluster.Pause && Unsynchronized(cluster, snapshot) != "" {
		f = breachOn(fault.NoSynchronousReplica, g.Members...)
	}
	if g.LacksStandby(cluster) {
		return []runner.Finding{f.Cure(g.noStandby(cluster.Leader()))}
	}
	if why := g.Sites.Unconfirmed(cluster, snapshot); why != "" && !cluster.Standby() {
		f.Settles = CatchUpTime / 4
		return []runner.Finding{f.Cure(why, advice.Say("wait until one has caught up; if this persists, ").Run("site.yml"))}
	}
	return nil
}

// PausedWithoutLeader reports a pause that keeps the cluster from getting a leader.
func PausedWithoutLeader(snapshot rest.Snapshot) []runner.Finding {
	paused := false
	for name, cluster := range snapshot.Clusters {
		// A leader that does not respond may still run, as long as it renews its key.
		if n := snapshot.Nodes[name]; n.HoldsLock() && n.Up() || snapshot.Silent[cluster.Leader()] != nil {
			return nil
		}
		paused = paused || cluster.Pause
	}
	if !paused {
		return nil
	}
	f := runner.Finding{
		Code: fault.PausedWithoutLeader, Layer: runner.LayerReplication, Kind: runner.FaultCause, Broken: true, Certain: true,
	}
	return []runner.Finding{f.Cure("there is no leader, and Patroni is paused",
		advice.Say("once the former leader's host is up, or is lost for good, ").Run("resume.yml", "-e", "force=true")).
		Explain("A paused Patroni starts and promotes no server.")}
}

// LacksStandby reports whether a synchronous replica is required but missing.
func (g Gate) LacksStandby(cluster rest.Cluster) bool {
	return g.Synchronous && len(g.Members) > 1 && !cluster.Standby() &&
		!slices.ContainsFunc(cluster.Members, rest.Member.Synchronous)
}

func (g Gate) noStandby(leader string) (what string, cure advice.Text) {
	if g.ModeOff {
		return "synchronous_mode is off, but the inventory enables it", advice.Run("site.yml")
	}
	return "there is no synchronous replica, so a commit would wait or could be lost",
		advice.Say("wait until one has caught up; if a replica has caught up and this persists, ").
			RunOn(leader, "sudo systemctl reload patroni")
}

func (g Gate) memberFindings(name string, cluster rest.Cluster, snapshot rest.Snapshot) []runner.Finding {
	down := breachOn(fault.MemberDown, name)
	down.Object = name
	m, ok := cluster.Member(name)
	if !ok {
		return []runner.Finding{down.Cure(name+" is not a member in etcd", advice.Run("site.yml"))}
	}
	if name == g.Spared && !m.HoldsLock() {
		return nil
	}
	n := snapshot.Nodes[name]
	if n.Copies() || slices.Contains(g.CatchingUp, name) { // that may take hours, and goes on by itself
		down.Broken, down.Settles = false, 0
	}
	findings := g.entryFindings(m, n.Patroni.Scope)
	if n.State == "stopped" { // also Patroni's state during a crash recovery or pg_rewind
		return append(findings, down.With("PostgreSQL of "+name+" accepts no connections"))
	}
	if behind := g.whyBehind(down, m, cluster, snapshot.Senders()); len(behind.What) > 0 {
		behind.Broken, behind.Hosts = down.Broken && !m.Streams(snapshot.Senders()), []string{name, cluster.Leader()}
		findings = append(findings, behind)
	}
	// The state in etcd dates from the member's last HA loop, so check the live state too.
	if n.State != "running" {
		findings = append(findings, down.With(fmt.Sprintf("PostgreSQL of %s is %s", name, n.State)))
	}
	return findings
}

// whyBehind gives f a text if a member is neither a running leader nor a replica that has caught up.
func (g Gate) whyBehind(f runner.Finding, m rest.Member, cluster rest.Cluster, senders []rest.Sender) runner.Finding {
	switch {
	case slices.Contains(g.Delayed, m.Name), m.HoldsLock() && m.Runs():
		return f
	case m.HoldsLock():
		return f.With(m.Name + " is the leader, but is " + m.State)
	}
	leader, _ := cluster.Member(cluster.Leader())
	return describeBehind(f, m.Name+" ", m, leader, senders)
}

// Leader returns the leader, provided that every member reads the same leader from etcd and the members' own statuses
// agree.
func (g Gate) Leader(snapshot rest.Snapshot) (name, refused string) {
	name, f := g.findLeader(snapshot)
	return name, f.String()
}

// findLeader returns the leader, or else "" and why there is none.
func (g Gate) findLeader(snapshot rest.Snapshot) (name string, f runner.Finding) {
	f = breachOn(fault.NoLeader, g.Members...)
	wait := advice.Say("a failover may be under way, so wait and run again")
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
		return "", f.Cure("the members do not agree on the leader", wait).Explain("%s.", strings.Join(texts, "; "))
	}
	for leaders := range reporters {
		name = leaders
	}
	if name != "" && !slices.Contains(g.Members, name) && !strings.Contains(name, " and ") {
		extra := DescribeExtraMember(name)
		f.Code, f.Object = extra.Code, extra.Object
		return "", f.Cure(extra.What.String(), extra.Advice()).
			Explain("%s is the leader, but no balancer routes to it.", naming.Shown(name))
	}
	if _, ok := snapshot.Nodes[name]; !ok {
		return "", f.Cure(fmt.Sprintf("there is no single leader (%q)", name), wait)
	}
	for _, other := range slices.Sorted(maps.Keys(snapshot.Nodes)) {
		if snapshot.Nodes[other].HoldsLock() != (other == name) {
			return "", f.Cure(fmt.Sprintf("etcd names %s as the leader, but PostgreSQL of %s is %s", name, other,
				snapshot.Nodes[other].Role), wait)
		}
	}
	return name, f
}

func whyNotQuiet(cluster rest.Cluster, cancel advice.Text) (findings []runner.Finding) {
	if cluster.Pause {
		findings = append(findings, runner.Finding{Code: fault.PatroniPaused}.Cure("Patroni is paused",
			advice.Say("find out who paused it and why, then ").Run("resume.yml")))
	}
	if what := cluster.Scheduled(); what != "" {
		findings = append(findings, runner.Finding{Code: fault.MaintenanceScheduled}.Cure(what, cancel))
	}
	return findings
}

// Patronictl is how an operator calls patronictl on a member.
const Patronictl = "sudo patronictl -c /etc/patroni/config.yml"

// CancelAdvice says how to cancel a cluster's scheduled "switchover" or "restart".
func CancelAdvice(cluster, what string) advice.Text {
	return advice.Format("to cancel it, run `%s`", formatCancel(cluster, what))
}

func formatCancel(cluster, what string) string {
	return fmt.Sprintf("%s flush --force %s %s", Patronictl, naming.Handle(cmp.Or(cluster, "CLUSTER")), what)
}

func adviseCancel(host, cluster, what string) advice.Text {
	return advice.Say("wait for it, or, to cancel it, ").RunOn(host, formatCancel(cluster, what))
}

func (g Gate) entryFindings(m rest.Member, cluster string) (findings []runner.Finding) {
	f := runner.Finding{
		Code: fault.MaintenanceScheduled, Object: m.Name, Hosts: []string{m.Name}, Settles: CatchUpTime / 8,
	}
	if scheduled := m.Scheduled(); scheduled != "" {
		findings = append(findings,
			f.Cure(m.Name+" has a restart scheduled ("+scheduled+")", adviseCancel(m.Name, cluster, "restart")))
	}
	if slices.Contains(g.Delayed, m.Name) {
		return findings // skip the tag check too: a leader that is to become delayed gets the tags only after a switchover
	}
	for _, tag := range []string{"nofailover", "nosync", "noloadbalance"} {
		if tag == "noloadbalance" && rest.Differing(m.Tags).Any() {
			continue
		}
		if wanted := g.Tags[m.Name]; wanted != nil && rest.On(m.Tags[tag]) != rest.On(wanted[tag]) {
			f.Code, f.Object = fault.MemberSettingDiffers, m.Name+"/"+tag
			findings = append(findings, f.Cure(fmt.Sprintf("%s has the tag %s: %v, but the inventory specifies %v", m.Name, tag,
				rest.On(m.Tags[tag]), rest.On(wanted[tag])),
				advice.Run("site.yml")).Explain("The tag may be left over from an interrupted maintenance."))
		}
	}
	return findings
}

// Behind returns why a replica has not caught up with its leader, or "" if it has.
func Behind(m, leader rest.Member, senders []rest.Sender) string {
	return describeBehind(runner.Finding{Code: fault.ReplicaLag}, "", m, leader, senders).String()
}

// describeBehind gives f a text that begins with subject, if a replica has not caught up.
func describeBehind(f runner.Finding, subject string, m, leader rest.Member, senders []rest.Sender) runner.Finding {
	f.Code = fault.ReplicaLag
	switch {
	case !m.Streams(senders):
		f.Code = fault.NotStreaming
		return f.With(subject + "is " + m.State + " and does not stream")
	case m.Timeline != leader.Timeline && m.Timeline != 0 && leader.Timeline != 0: // a crashed leader reports none
		return f.Cure(subject+fmt.Sprintf("is on timeline %d, but the leader is on %d", m.Timeline, leader.Timeline),
			advice.Say("wait, or ").Run("reinit.yml", "-e", "host="+m.Name))
	case m.Lag < 0 || m.Lag > maxLag:
		return f.Cure(subject+fmt.Sprintf("has a lag %s, but at most %d bytes are allowed", m.Lag, maxLag),
			advice.Say("wait until it has caught up"))
	}
	return f
}

// DescribeExtraMember returns the finding for a member that the inventory lacks.
func DescribeExtraMember(name string) runner.Finding {
	f := runner.Finding{Code: fault.UnknownMember, Object: naming.Handle(name), Hosts: []string{name}}
	cure := advice.Say("add it back to the inventory; or, to remove it from the cluster, ").
		Run("remove-node.yml", "-e", "host="+naming.Handle(name))
	return f.Cure(naming.Shown(name)+" is a member of the cluster, but the inventory does not have it", cure).
		Explain("It is not in the group postgres. It can become the leader, but no balancer would route to it.")
}

// Refuse refuses unless the snapshot meets all of g's health conditions.
func (g Gate) Refuse(snapshot rest.Snapshot) error {
	err := RefuseFindings(g.Findings(snapshot))
	for _, cause := range snapshot.Silent {
		if err != nil && neterr.HostGone(cause) {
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
	return runner.Refusing("%s", strings.Join(refusals, "; "))
}

// unreachableFindings returns one finding for the members that did not respond, and another for the members that cannot
// read etcd. In the second case Patroni itself is healthy, so the advice points to etcd.
func (g Gate) unreachableFindings(snapshot rest.Snapshot) (findings []runner.Finding) {
	var silent, apart []string
	for _, name := range slices.Sorted(maps.Keys(snapshot.Silent)) {
		if lost := (*rest.NoEtcdError)(nil); errors.As(snapshot.Silent[name], &lost) {
			apart = append(apart, name)
		} else {
			silent = append(silent, name)
		}
	}
	if len(silent) > 0 {
		f := breachOn(fault.PatroniUnreachable, silent...)
		f.Object = strings.Join(silent, ", ")
		findings = append(findings, f.Cure("the REST API of "+f.Object+" does not respond",
			advice.Say("start the host if it is down, then ").Run("site.yml")).
			Explain("The request failed: %v.", snapshot.Silent[silent[0]]))
	}
	if len(apart) > 0 {
		f := breachOn(fault.EtcdUnreachable, g.Members...)
		f.Object = strings.Join(apart, ", ")
		findings = append(findings,
			f.Cure("Patroni on "+f.Object+" cannot read etcd", advice.Say("start the members of etcd that are down")))
	}
	return findings
}
