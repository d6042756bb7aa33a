package health

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// Successor chooses the replica that takes over from the leader. Check mode and real runs share it, so both choose the
// same replica.
type Successor struct {
	Suitable func(rest.Node) bool // nil means that all replicas are suitable
	Named    string               // the operator's choice; "" means the best replica
	Delayed  []string             // delayed replicas in the inventory, which may not have their tags yet
	// Due reports whether a replica will need a restart at the time of the switchover. If it is nil, the replica's current
	// status is used.
	Due func(name string) bool
	// Then reports, in check mode, whether a replica will have been restarted before the switchover; nil means no.
	Then func(name string) bool
	// Level makes Choose refuse a replica whose settings are higher than another member's (see Outruns). Restarts and
	// upgrades do not need this check, because they equalize the members' settings before the switchover.
	Level bool
	// Unreachable lists, by member, the balancers that could not send clients to it, each with the reason.
	Unreachable map[string][]string
	// Unfit has, by member, the fault for which its status denies a failover to it.
	Unfit map[string]string
}

// Choose returns the best candidates for a switchover. It picks a synchronous replica if commits are synchronous, and
// prefers a replica that needs no restart.
func (s Successor) Choose(c rest.Cluster, snapshot rest.Snapshot) ([]string, error) {
	// If all eligible replicas are equally good, all are returned, and Patroni promotes the first that is ready. Naming a
	// single candidate is slower: the other replicas wait 2 s before following it, and synchronous commits block
	// meanwhile.
	if err := s.checkReachable(c, snapshot); err != nil {
		return nil, err
	}
	names, err := s.chooseCandidates(c, snapshot)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if why := Outruns(name, snapshot); s.Level && why != "" {
			return nil, runner.Refusing("%s cannot take over", name).
				Because("%s. A replica pauses WAL replay if this setting is lower than on its leader", why).
				Next("first include all database hosts, and run `pgrun restart.yml`")
		}
	}
	return names, nil
}

func (s Successor) chooseCandidates(c rest.Cluster, snapshot rest.Snapshot) ([]string, error) {
	var fit []rest.Member
	var reasons []string
	open := true // Patroni can only pick one of the fit replicas
	for _, m := range c.Members {
		if m.HoldsLock() {
			continue
		}
		why := s.whyUnfit(m, snapshot)
		if why == "" {
			fit = append(fit, m)
			continue
		}
		reasons = append(reasons, m.Name+" "+why)
		open = open && rest.On(m.Tags["nofailover"])
		if m.Name == s.Named {
			return nil, runner.Refusing("%s cannot take over", m.Name).Because("it %s", why)
		}
	}
	if s.Named != "" {
		return s.checkNamed(fit, snapshot)
	}
	if len(fit) == 0 {
		return nil, runner.Refusing("there is no replica that could take over").Because("%s", strings.Join(reasons, "; ")).
			Next("see `pgrun status`")
	}
	return s.bestCandidates(fit, snapshot, open), nil
}

// bestCandidates returns the best replica's name. It returns all names if the replicas are synchronous, equally good,
// and the only ones that Patroni can pick.
func (s Successor) bestCandidates(fit []rest.Member, snapshot rest.Snapshot, open bool) []string {
	slices.SortFunc(fit, func(a, b rest.Member) int {
		return cmp.Or(s.compareReplicas(a, b, snapshot), strings.Compare(a.Name, b.Name))
	})
	if !open || !fit[0].Synchronous() || s.compareReplicas(fit[0], fit[len(fit)-1], snapshot) != 0 {
		fit = fit[:1]
	}
	return lists.Map(fit, func(m rest.Member) string { return m.Name })
}

// OutOfQuorum returns the replicas that are about to join the quorum: Patroni adds a replica one or two HA loops after
// its restart. Until then only replicas already in the quorum can take over.
func (s Successor) OutOfQuorum(c rest.Cluster, snapshot rest.Snapshot) []string {
	var names []string
	leader := snapshot.Nodes[c.Leader()]
	for _, m := range c.Members {
		if leader.SendsTo(m.Name) && !m.Synchronous() && !rest.On(m.Tags["nosync"]) && s.whyUnfit(m, snapshot) == "" {
			names = append(names, m.Name)
		}
	}
	if !slices.ContainsFunc(c.Members, rest.Member.InQuorum) {
		return nil
	}
	return names
}

// whyUnfit returns why a replica cannot take over, or "" if it can.
func (s Successor) whyUnfit(m rest.Member, snapshot rest.Snapshot) string {
	node, answers := snapshot.Nodes[m.Name]
	switch {
	case slices.Contains(s.Delayed, m.Name):
		return "is a delayed replica (patroni.recovery_min_apply_delay)"
	case !answers:
		return "does not respond on its REST API"
	case rest.On(m.Tags["nofailover"]):
		return "is tagged nofailover"
	case !m.Streams(snapshot.Senders()):
		return "is " + m.State + " and does not stream"
	case m.Lag < 0:
		return "has a lag " + m.Lag.String()
	case s.Unfit[m.Name] != "":
		return "has a fault: " + s.Unfit[m.Name]
	case s.Suitable != nil && !s.Suitable(node):
		return "does not run the new version"
	}
	return s.explainUnreachable(m.Name)
}

// Differing returns the libraries for which a replica would rebuild indexes if it took over. A standby leader does not.
func Differing(name string, snapshot rest.Snapshot) pgcollation.Providers {
	if snapshot.Clusters[name].Standby() {
		return pgcollation.Providers{}
	}
	return rest.Differing(snapshot.Nodes[name].Tags)
}

// checkNamed checks the successor that the operator named. It refuses if that replica cannot take over or another
// replica is a better choice. A lag is no reason: the switchover waits for it.
func (s Successor) checkNamed(fit []rest.Member, snapshot rest.Snapshot) ([]string, error) {
	i := slices.IndexFunc(fit, func(m rest.Member) bool { return m.Name == s.Named })
	if i < 0 {
		return nil, runner.Refusing("%s cannot take over", s.Named).
			Because("it is not a member in etcd").
			Next("run `pgrun site.yml`")
	}
	m := fit[i]
	for _, other := range fit {
		switch {
		case other.Synchronous() && !m.Synchronous():
			return nil, runner.Refusing("%s cannot take over", m.Name).
				Because("commits wait for %s and not for this replica", other.Name).
				Next("choose %s, or wait until Patroni has made %s a synchronous replica", other.Name, m.Name)
		case s.RestartDue(m, snapshot) && !s.RestartDue(other, snapshot):
			return nil, runner.Refusing("%s has a restart due", m.Name).
				Because("it would soon be down again, whereas %s needs no restart", other.Name).
				Next("first run `pgrun restart.yml`").Next("or choose %s", other.Name)
		}
	}
	return []string{m.Name}, nil
}

// Foretold describes the expected successor in check mode. The prediction can be wrong: while the synchronous replica
// restarts, Patroni may make another replica synchronous, which then becomes the only candidate.
func (s Successor) Foretold(names []string, c rest.Cluster, snapshot rest.Snapshot) string {
	m, _ := c.Member(names[0])
	another := slices.ContainsFunc(c.Members, func(other rest.Member) bool {
		return !other.HoldsLock() && !other.Synchronous() && s.whyUnfit(other, snapshot) == ""
	})
	text := strings.Join(names, " or ")
	if s.Then == nil || !s.Then(m.Name) || !m.Synchronous() || !another {
		return text
	}
	return text + ", or to whichever is synchronous by then"
}

// RestartDue reports whether a member's PostgreSQL needs a restart.
func (s Successor) RestartDue(m rest.Member, snapshot rest.Snapshot) bool {
	if s.Due != nil {
		return s.Due(m.Name)
	}
	// Prefer the live status: the member's entry in etcd may predate its restart.
	if n, ok := snapshot.Nodes[m.Name]; ok {
		return n.PendingRestart
	}
	return m.PendingRestart
}

// compareReplicas sorts the best replica first. It ignores lag up to maxLag, since lag fluctuates constantly.
func (s Successor) compareReplicas(a, b rest.Member, snapshot rest.Snapshot) int {
	for _, better := range []func(rest.Member) float64{
		func(m rest.Member) float64 { return boolScore(m.Synchronous()) },
		func(m rest.Member) float64 { return boolScore(!Differing(m.Name, snapshot).Any()) },
		func(m rest.Member) float64 { return boolScore(!s.RestartDue(m, snapshot)) },
		failoverPriority,
		func(m rest.Member) float64 { return -float64(m.Lag / (maxLag + 1)) },
	} {
		if x, y := better(a), better(b); x != y {
			if x > y {
				return -1
			}
			return 1
		}
	}
	return 0
}

func boolScore(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

func failoverPriority(m rest.Member) float64 {
	if p, ok := m.Tags["failover_priority"].(float64); ok {
		return p
	}
	return 1
}

// Warning returns a message suffix if the new leader itself needs a restart soon. Such a leader is chosen only if no
// better replica can take over.
func (s Successor) Warning(name string, snapshot rest.Snapshot) string {
	if !s.RestartDue(rest.Member{Name: name}, snapshot) {
		return ""
	}
	return ", which has a restart due itself, like all replicas that could take over, so another switchover will follow"
}
