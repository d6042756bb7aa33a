package health

import (
	"fmt"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/runner"
)

// Removal describes the cluster as the remaining members see it, for deciding whether a host can be removed.
type Removal struct {
	Departing string
	Stay      []runner.Peer
	Snapshot  rest.Snapshot
	Strict    int // synchronous replicas that strict mode requires
}

// Refusals returns why a host cannot be removed now. Another member being down is no reason, so that two dead members
// can be removed one after the other.
func (d Removal) Refusals() []string { return observe.ListTexts(d.Findings()) }

// Findings is Refusals with each reason apart from its advice.
func (d Removal) Findings() []runner.Finding {
	f, status := runner.Finding{Code: fault.Other}, advice.Say("see ").Command("status")
	if len(d.Stay) == 0 {
		return []runner.Finding{f.With(d.Departing + " is the only database host of the cluster")}
	}
	cluster, ok := d.Cluster()
	if !ok {
		return []runner.Finding{f.Cure("the REST API does not respond on any remaining host", status)}
	}
	refusals := whyNotQuiet(cluster, advice.Say("wait for it, or, ").Add(CancelAdvice("", "switchover")))
	departing := naming.Shown(d.Departing)
	leader := cluster.Leader()
	if leader == "" {
		return append(refusals, f.Cure("there is no leader", advice.Say("wait until one is elected; ").Add(status)))
	}
	standbys, after := d.countReplicas(cluster)
	if leader == d.Departing && standbys == 0 {
		refusals = append(refusals, f.With(departing+" is the leader, and no replica could take over").
			Explain("A replica must be streaming and caught up."))
	}
	if leader == d.Departing {
		after--
	}
	if d.Strict > max(after, 0) {
		what := fmt.Sprintf("without %s there are %d replicas that can be synchronous", departing, max(after, 0))
		refusals = append(refusals, f.Cure(what, advice.Say("add a replica, or turn synchronous_mode_strict off")).
			Explain("patroni.synchronous_mode_strict stops all commits with fewer than %d.", d.Strict))
	}
	return refusals
}

// countReplicas counts the remaining replicas that have caught up: those that can become the leader, and those that can
// be synchronous.
func (d Removal) countReplicas(c rest.Cluster) (all, synchronous int) {
	leader := c.Leader()
	lead, _ := c.Member(leader)
	for _, m := range c.Members {
		if m.Name == d.Departing || m.Name == leader || Behind(m, lead, d.Snapshot.Senders()) != "" {
			continue
		}
		if !rest.On(m.Tags["nofailover"]) {
			all++
		}
		if d.canBeSynchronous(leader, m) {
			synchronous++
		}
	}
	return all, synchronous
}

// canBeSynchronous reports whether a commit can wait for replica m. That requires m to stream directly from the leader,
// now or after the switchover.
func (d Removal) canBeSynchronous(leader string, m rest.Member) bool {
	node, known := d.Snapshot.Nodes[leader]
	return !rest.On(m.Tags["nosync"]) && (!known || leader == d.Departing || node.SendsTo(m.Name))
}

// Cluster returns the cluster state from a remaining member, and whether any remaining member responded.
func (d Removal) Cluster() (rest.Cluster, bool) {
	for _, p := range d.Stay {
		if c, ok := d.Snapshot.Clusters[p.Name]; ok {
			return c, true
		}
	}
	return rest.Cluster{}, false
}

// Leader returns the leader's name, or "" if there is none.
func (d Removal) Leader() string {
	c, _ := d.Cluster()
	return c.Leader()
}
