// Package founding decides how an etcd member without data starts: it bootstraps a new cluster, joins one, or waits.
// Bootstrapping a second cluster while the first exists would lose acknowledged transactions. So a new cluster is
// bootstrapped only after every member was seen to have no data.
package founding

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/roles/internal/state/rebuildstate"
	"github.com/pgrun/pgrun/runner"
)

// Verdict is what a member without data may do.
type Verdict int

// The verdicts that Discover returns.
const (
	wait    Verdict = iota
	Found           // bootstrap a new cluster
	Join            // start as a member that a running cluster has already added
	Replace         // do not start: the "replace" action has to add the member first
	refuse
)

// Question is the input of the decision.
type Question struct {
	Me      Member
	Members []Member // from the inventory, including this one
	Without []string // etcd.bootstrap_without
	Failed  []string // hosts that have failed in this run and will not respond
	// Record is the cluster ID in this host's membership record, which is stored at RecordPath.
	Record     string
	RecordPath string
	// Databases are hosts whose Patroni has data of this cluster, as far as this host knows.
	Databases []string

	evidence map[string]Evidence
	timedOut bool // refuse instead of waiting any longer
}

// Decision is a verdict with its reason.
type Decision struct {
	Verdict        Verdict
	InitialCluster string // set for the verdicts Found and Join
	Why            string

	refusal *advice.Problem // the structured form of Why
	// isCommon marks a refusal that the other members reach too, once they have seen this host.
	isCommon bool
}

// decideStart decides how a member without data starts. When in doubt it refuses, since not starting cannot lose data.
func decideStart(q Question) Decision {
	if d, ok := q.twoClusters(); ok {
		return d
	}
	if d, ok := q.runningCluster(); ok {
		return d
	}
	if d, ok := q.formingCluster(); ok {
		return d
	}
	if missing := q.listBlockers(); len(missing) > 0 {
		q.timedOut = q.timedOut || slices.ContainsFunc(q.otherMembers(), q.isGone)
		return q.waitOrRefuse(runner.Refusing("%s", strings.Join(missing, "; ")).
			Next("start them, or repair the service on their peer port").
			Next("a member that is permanently gone and holds no needed data can be left out with etcd.bootstrap_without: " +
				"[name]"))
	}
	return q.bootstrapNew()
}

func (q Question) otherMembers() []Member { return withoutNames(q.Members, q.Me.Name) }

// initialMembers returns the members that a new cluster would have.
func (q Question) initialMembers() []Member { return withoutNames(q.Members, q.Without...) }

func (q Question) twoClusters() (Decision, bool) {
	id, first := q.Record, q.Me.Name+" (according to its membership record)"
	for _, m := range q.otherMembers() {
		e := q.evidence[m.Name]
		if e.ClusterID == "" {
			continue
		}
		if id != "" && id != e.ClusterID {
			return refusalDecision(runner.Refusing("there are two etcd clusters").
				Because("%s belongs to cluster %s, but %s belongs to cluster %s", first, id, m.Name, e.ClusterID).
				Next("decide which one to keep").
				Next("on the hosts of the other cluster, stop etcd and move its data and %s away", q.RecordPath)), true
		}
		id, first = e.ClusterID, m.Name
	}
	return Decision{}, false
}

// runningCluster decides how this host joins an existing cluster. It returns false if no other member has a quorum.
func (q Question) runningCluster() (Decision, bool) {
	for _, m := range q.otherMembers() {
		e := q.evidence[m.Name]
		if e.Condition != Healthy {
			continue
		}
		mine := slices.IndexFunc(e.Listed, func(l api.Member) bool { return l.At(q.Me.Peer) })
		switch {
		case mine < 0:
			return Decision{Verdict: Replace, Why: "the cluster has a quorum and does not list " + q.Me.Name + " yet"}, true
		case e.Listed[mine].Started():
			return Decision{Verdict: Replace, Why: "the cluster has a quorum and lists " + q.Me.Name + ", but its data is gone"},
				true
		}
		cluster, err := InitialClusterOf(e.Listed, q.Members)
		if err != nil {
			return refusalDecision(runner.Refusing("%w", err)), true
		}
		return Decision{Verdict: Join, InitialCluster: cluster,
			Why: "the cluster has a quorum and waits for " + q.Me.Name}, true
	}
	return Decision{}, false
}

// formingCluster returns a decision if another member is already bootstrapping the cluster. Joining that member is
// safe, because it has verified in this run that no member has data.
func (q Question) formingCluster() (Decision, bool) {
	if slices.ContainsFunc(q.otherMembers(), func(m Member) bool { return q.evidence[m.Name].Condition == NoQuorum }) {
		return Decision{}, false // that member has data, so there is nothing to bootstrap
	}
	for _, m := range q.otherMembers() {
		e := q.evidence[m.Name]
		if e.Condition != Forming {
			continue
		}
		cluster, err := InitialClusterOf(e.Listed, q.Members)
		switch {
		case len(q.Databases) > 0:
			return refuseDatabases(q.Databases[0]), true
		case q.Record != "":
			return q.refuseRecord(q.Me.Name, q.Record), true
		case err != nil:
			return refusalDecision(runner.Refusing("%w", err)), true
		case q.unknownPeerURL(e.Listed) != "":
			return refusalDecision(runner.Refusing("%s is bootstrapping a cluster with a member at %s, an address which the "+
				"inventory does not have",
				m.Name, q.unknownPeerURL(e.Listed))), true
		case !slices.ContainsFunc(e.Listed, func(l api.Member) bool { return l.Name == q.Me.Name || l.At(q.Me.Peer) }):
			return q.waitOrRefuse(runner.Refusing("%s is bootstrapping a cluster without %s and has no quorum yet",
				m.Name, q.Me.Name)), true
		}
		return Decision{Verdict: Found, InitialCluster: cluster, Why: m.Name + " is bootstrapping the cluster and waits " +
			"for " + q.Me.Name}, true
	}
	return Decision{}, false
}

// unknownPeerURL returns the address of a listed member that is not in the inventory, or "".
func (q Question) unknownPeerURL(listed []api.Member) string {
	for _, l := range listed {
		if !slices.ContainsFunc(q.Members, func(m Member) bool {
			return l.At(m.Peer) && !slices.ContainsFunc(l.PeerURLs, func(url string) bool { return !api.IsAt(url, m.Peer) })
		}) {
			return naming.Shown(strings.Join(l.PeerURLs, ", "))
		}
	}
	return ""
}

// isGone reports whether m is needed for the bootstrap, but is unreachable and its host has failed in this run. Such a
// member will never report whether it has data.
func (q Question) isGone(m Member) bool {
	return q.evidence[m.Name].Condition == unreachable && slices.Contains(q.Failed, m.Name) &&
		!slices.Contains(q.Without, m.Name)
}

func (q Question) listBlockers() []string {
	var missing []string
	for _, m := range q.otherMembers() {
		e := q.evidence[m.Name]
		switch {
		case e.Condition == NoQuorum:
			missing = append(missing, m.Name+" has data and no quorum")
		case slices.Contains(q.Without, m.Name):
		case e.Condition == unreachable:
			missing = append(missing, m.Name+" did not report whether it has data ("+e.reason()+")")
		case e.Condition == foreign:
			missing = append(missing, m.Name+" is not etcd ("+e.why+")")
		case e.Condition == noData && e.announcement.Founders != InitialCluster(q.initialMembers()):
			missing = append(missing, m.Name+" has a different member list ("+e.announcement.Founders+")")
		}
	}
	if slices.Contains(q.Without, q.Me.Name) {
		missing = append(missing, "bootstrap_without names "+q.Me.Name+" itself: it joins once the others have a quorum")
	}
	return missing
}

// bootstrapNew decides whether to bootstrap a new cluster. No other function may permit that.
func (q Question) bootstrapNew() Decision {
	if len(q.Databases) > 0 {
		return refuseDatabases(q.Databases[0])
	}
	for _, m := range q.otherMembers() {
		if q.evidence[m.Name].announcement.KnowsDatabase {
			return refuseDatabases("another host")
		}
	}
	if q.Record != "" {
		return q.refuseRecord(q.Me.Name, q.Record)
	}
	for _, m := range q.otherMembers() {
		if id := q.evidence[m.Name].announcement.Record; id != "" {
			return q.refuseRecord(m.Name, id)
		}
	}
	return Decision{Verdict: Found, InitialCluster: InitialCluster(q.initialMembers()),
		Why: "no member of the inventory has data"}
}

func (q Question) refuseRecord(host, id string) Decision {
	return commonRefusal(runner.Refusing("%s was a member of etcd cluster %s, but its data is gone", host, id).
		Because("a new cluster would lose track of the PostgreSQL leader").
		Next("bring back the members that have the data, or restore a snapshot").
		Next("or, if the old cluster is permanently gone, run %s", rebuildstate.Command()))
}

func refuseDatabases(host string) Decision {
	return commonRefusal(runner.Refusing("no member of etcd has data, but PostgreSQL on %s has", host).
		Because("with an empty etcd, the member that starts first would become the leader, even if it lacks commits").
		Next("if a disk of etcd is missing, mount it, and run this again").
		Next("or, to rebuild etcd and start the member with the newest data first, run %s", rebuildstate.Command()))
}

func commonRefusal(r *advice.Problem) Decision {
	d := refusalDecision(r)
	d.isCommon = true
	return d
}

func refusalDecision(r *advice.Problem) Decision {
	return Decision{Verdict: refuse, Why: r.Error(), refusal: r}
}

func (q Question) waitOrRefuse(r *advice.Problem) Decision {
	if q.timedOut {
		return refusalDecision(r)
	}
	return Decision{Verdict: wait, Why: r.Error()}
}
