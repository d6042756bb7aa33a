// Package founding decides how a member of etcd without data starts: whether it
// founds a new cluster, joins one, or has to wait. A second cluster beside the
// first would lose acknowledged transactions, so a new one is founded only where
// every member was seen without data.
package founding

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/runner"
)

// Verdict is what a member without data may do.
type Verdict int

// The verdicts that Discover returns.
const (
	wait    Verdict = iota
	Found           // start a new cluster
	Join            // start as the member that a running cluster waits for
	Replace         // do not start: the action replace has to add the member first
	refuse
)

// Question is what the decision rests on.
type Question struct {
	Me      Member
	Members []Member // of the inventory, this one among them
	Without []string // etcd.bootstrap_without
	Failed  []string // hosts that have failed in this run: they will not answer
	// Record is the ID of the cluster that this host was a member of, by its own
	// record at RecordPath.
	Record     string
	RecordPath string

	evidence map[string]Evidence
	last     bool // patience has ended: refuse instead of waiting
}

// Decision is a verdict with its reason.
type Decision struct {
	Verdict        Verdict
	InitialCluster string // Found, Join
	Why            string

	refusal *runner.Refusal // Why in parts
}

// decide is the whole rule. In doubt it refuses: a member that waits loses
// nothing.
func decide(q Question) Decision {
	if d, ok := q.twoClusters(); ok {
		return d
	}
	if d, ok := q.runningCluster(); ok {
		return d
	}
	if d, ok := q.formingCluster(); ok {
		return d
	}
	if missing := q.missing(); len(missing) > 0 {
		q.last = q.last || slices.ContainsFunc(q.others(), q.gone)
		return q.waitOrRefuse(runner.Refusing("%s", strings.Join(missing, "; ")).
			Next("start them, or repair what they run").
			Next("a member that is gone for good and holds no data that is needed can be left out " +
				"with etcd.bootstrap_without: [name]"))
	}
	return q.found()
}

func (q Question) others() []Member { return without(q.Members, q.Me.Name) }

// founders are the members that a new cluster would have.
func (q Question) founders() []Member { return without(q.Members, q.Without...) }

func (q Question) twoClusters() (Decision, bool) {
	id, first := q.Record, q.Me.Name+" by its own record"
	for _, m := range q.others() {
		e := q.evidence[m.Name]
		if e.ClusterID == "" {
			continue
		}
		if id != "" && id != e.ClusterID {
			return refused(runner.Refusing("%s belongs to cluster %s and %s to cluster %s", first, id, m.Name, e.ClusterID).
				Because("there are two etcd clusters").Next("decide which one counts").
				Next("on the hosts of the other stop etcd and move its data and %s away", q.RecordPath)), true
		}
		id, first = e.ClusterID, m.Name
	}
	return Decision{}, false
}

// runningCluster follows a cluster with a quorum: there is nothing to found.
func (q Question) runningCluster() (Decision, bool) {
	for _, m := range q.others() {
		e := q.evidence[m.Name]
		if e.Condition != Healthy {
			continue
		}
		mine := slices.IndexFunc(e.Listed, func(l api.Member) bool { return l.At(q.Me.Peer) })
		switch {
		case mine < 0:
			return Decision{Verdict: Replace, Why: "the cluster has a quorum and does not know " + q.Me.Name + " yet"}, true
		case e.Listed[mine].Started():
			return Decision{Verdict: Replace, Why: "the cluster has a quorum and knows " + q.Me.Name + ", but its data is gone"}, true
		}
		cluster, err := InitialClusterOf(e.Listed, q.Members)
		if err != nil {
			return refused(runner.Refusing("%w", err)), true
		}
		return Decision{Verdict: Join, InitialCluster: cluster, Why: "the cluster has a quorum and waits for " + q.Me.Name}, true
	}
	return Decision{}, false
}

// formingCluster follows a member that is founding the cluster. It has seen every
// member without data in this run, or it would not have started.
func (q Question) formingCluster() (Decision, bool) {
	if slices.ContainsFunc(q.others(), func(m Member) bool { return q.evidence[m.Name].Condition == NoQuorum }) {
		return Decision{}, false // that member has data, so there is nothing to found
	}
	for _, m := range q.others() {
		e := q.evidence[m.Name]
		if e.Condition != Forming {
			continue
		}
		cluster, err := InitialClusterOf(e.Listed, q.Members)
		switch {
		case q.Record != "":
			return q.refuseRecord(q.Me.Name, q.Record), true
		case err != nil:
			return refused(runner.Refusing("%w", err)), true
		case q.stranger(e.Listed) != "":
			return refused(runner.Refusing("%s founds a cluster with a member at %s, which the inventory does not have",
				m.Name, q.stranger(e.Listed))), true
		case !slices.ContainsFunc(e.Listed, func(l api.Member) bool { return l.Name == q.Me.Name || l.At(q.Me.Peer) }):
			return q.waitOrRefuse(runner.Refusing("%s founds a cluster without %s and has no quorum yet",
				m.Name, q.Me.Name)), true
		}
		return Decision{Verdict: Found, InitialCluster: cluster, Why: m.Name + " founds the cluster and waits for " + q.Me.Name}, true
	}
	return Decision{}, false
}

// stranger returns the address of a listed member that the inventory does not have,
// or "".
func (q Question) stranger(listed []api.Member) string {
	for _, l := range listed {
		if !slices.ContainsFunc(q.Members, func(m Member) bool { return len(l.PeerURLs) == 1 && l.At(m.Peer) }) {
			return naming.Shown(strings.Join(l.PeerURLs, ", "))
		}
	}
	return ""
}

// gone reports whether this run cannot learn any more whether a founder has data.
func (q Question) gone(m Member) bool {
	return q.evidence[m.Name].Condition == silent && slices.Contains(q.Failed, m.Name) && !slices.Contains(q.Without, m.Name)
}

func (q Question) missing() []string {
	var missing []string
	for _, m := range q.others() {
		e := q.evidence[m.Name]
		switch {
		case e.Condition == NoQuorum:
			missing = append(missing, m.Name+" has data and no quorum")
		case slices.Contains(q.Without, m.Name):
		case e.Condition == silent:
			missing = append(missing, m.Name+" did not say whether it has data ("+e.reason()+")")
		case e.Condition == foreign:
			missing = append(missing, m.Name+" is not etcd ("+e.why+")")
		case e.Condition == noData && e.announcement.Founders != InitialCluster(q.founders()):
			missing = append(missing, m.Name+" was told of other members ("+e.announcement.Founders+")")
		}
	}
	if slices.Contains(q.Without, q.Me.Name) {
		missing = append(missing, "bootstrap_without names "+q.Me.Name+" itself: it joins once the others have a quorum")
	}
	return missing
}

// found is the only place that allows a new cluster.
func (q Question) found() Decision {
	if q.Record != "" {
		return q.refuseRecord(q.Me.Name, q.Record)
	}
	for _, m := range q.others() {
		if id := q.evidence[m.Name].announcement.Record; id != "" {
			return q.refuseRecord(m.Name, id)
		}
	}
	return Decision{Verdict: Found, InitialCluster: InitialCluster(q.founders()), Why: "no member of the inventory has data"}
}

func (q Question) refuseRecord(host, id string) Decision {
	return refused(runner.Refusing("%s was a member of etcd cluster %s and its data is gone", host, id).
		Because("a new cluster would forget who leads PostgreSQL").
		Next("bring back the members that have the data, or restore a snapshot").
		Next("or, if the old cluster is gone for good, remove %s on every host that has it", q.RecordPath))
}

func refused(r *runner.Refusal) Decision {
	return Decision{Verdict: refuse, Why: r.Error(), refusal: r}
}

func (q Question) waitOrRefuse(r *runner.Refusal) Decision {
	if q.last {
		return refused(r)
	}
	return Decision{Verdict: wait, Why: r.Error()}
}
