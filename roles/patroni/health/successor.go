package health

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// Successor is the rule by which a replica takes over from the leader. Check mode
// and the run share it, so both name the same replica.
type Successor struct {
	Suitable func(rest.Node) bool // nil means that all are
	Named    string               // by the operator; "" means the best one
	Delayed  []string             // by the inventory, although they may not have their tags yet
	// Due reports whether a restart is due on a replica when the leader hands
	// over. nil means what the replica says of itself now.
	Due func(name string) bool
	// Then says, in check mode, whether a replica will have been restarted by the
	// time that the leader hands over; nil is no.
	Then func(name string) bool
	// Level refuses a replica that Outruns another member. Restarts and upgrades do without: their order levels
	// the members first.
	Level bool
}

// Choose returns the replica that takes over: a synchronous one if commits wait
// for standbys, and rather one without a restart due, which would be out again
// soon. In a switchover to a named replica the others wait for 2 s before they follow it,
// and commits that wait for standbys wait for them. Then Choose returns all that are
// equally good, if Patroni could take no other, and Patroni takes the first that is ready.
func (s Successor) Choose(c rest.Cluster, snapshot rest.Snapshot) ([]string, error) {
	names, err := s.choose(c, snapshot)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if why := Outruns(name, snapshot); s.Level && why != "" {
			return nil, runner.Refusing("%s cannot take over: %s", name, why).
				Because("a replica with less than its leader stops its replay").
				Next("run `pgrun restart.yml` on all database hosts first")
		}
	}
	return names, nil
}

func (s Successor) choose(c rest.Cluster, snapshot rest.Snapshot) ([]string, error) {
	var fit []rest.Member
	var reasons []string
	open := true // Patroni can take none but those that are fit
	for _, m := range c.Members {
		if m.HoldsLock() {
			continue
		}
		why := s.unfit(m, snapshot)
		if why == "" {
			fit = append(fit, m)
			continue
		}
		reasons = append(reasons, m.Name+" "+why)
		open = open && rest.On(m.Tags["nofailover"])
		if m.Name == s.Named {
			return nil, runner.Refuse("%s cannot take over: it %s", m.Name, why)
		}
	}
	if s.Named != "" {
		return s.judge(fit, snapshot)
	}
	if len(fit) == 0 {
		return nil, runner.Refusing("there is no replica that could take over (%s)", strings.Join(reasons, "; ")).
			Next("see `patronictl list`")
	}
	return s.best(fit, snapshot, open), nil
}

// best returns the name of the fittest replica, or those of all if commits wait for them,
// they are equal, and Patroni can take no other.
func (s Successor) best(fit []rest.Member, snapshot rest.Snapshot, open bool) []string {
	slices.SortFunc(fit, func(a, b rest.Member) int {
		return cmp.Or(s.compare(a, b, snapshot), strings.Compare(a.Name, b.Name))
	})
	if !open || !fit[0].Synchronous() || s.compare(fit[0], fit[len(fit)-1], snapshot) != 0 {
		fit = fit[:1]
	}
	var names []string
	for _, m := range fit {
		names = append(names, m.Name)
	}
	return names
}

// OutOfQuorum returns the replicas that commits will wait for in a moment: Patroni takes one
// into the quorum a loop or two after its restart. Until then only the others can take over.
func (s Successor) OutOfQuorum(c rest.Cluster, snapshot rest.Snapshot) []string {
	var names []string
	leader := snapshot.Nodes[c.Leader()]
	for _, m := range c.Members {
		if leader.SendsTo(m.Name) && !m.Synchronous() && !rest.On(m.Tags["nosync"]) && s.unfit(m, snapshot) == "" {
			names = append(names, m.Name)
		}
	}
	if !slices.ContainsFunc(c.Members, rest.Member.InQuorum) {
		return nil
	}
	return names
}

// unfit says why a replica cannot take over; "" means that it can.
func (s Successor) unfit(m rest.Member, snapshot rest.Snapshot) string {
	node, answers := snapshot.Nodes[m.Name]
	switch {
	case slices.Contains(s.Delayed, m.Name):
		return "is a delayed replica (patroni.recovery_min_apply_delay)"
	case !answers:
		return "does not answer on its REST API"
	case rest.On(m.Tags["nofailover"]):
		return "is tagged nofailover"
	case !m.Streams(snapshot.Senders()):
		return "is " + m.State + " and does not stream"
	case m.Lag < 0:
		return "has a lag " + m.Lag.String()
	case s.Suitable != nil && !s.Suitable(node):
		return "does not run the new version"
	}
	return ""
}

// judge refuses the replica that the operator named, if another one is fitter.
func (s Successor) judge(fit []rest.Member, snapshot rest.Snapshot) ([]string, error) {
	i := slices.IndexFunc(fit, func(m rest.Member) bool { return m.Name == s.Named })
	if i < 0 {
		return nil, runner.Refusing("%s cannot take over", s.Named).
			Because("it is not a member in etcd").
			Next("run site.yml")
	}
	m := fit[i]
	if m.Lag > mostLag {
		return nil, runner.Refusing("%s cannot take over", m.Name).
			Because("it has a lag %s, and %d are allowed", m.Lag, mostLag).
			Next("wait until it has caught up")
	}
	for _, other := range fit {
		switch {
		case other.Synchronous() && !m.Synchronous():
			return nil, runner.Refusing("%s cannot take over", m.Name).
				Because("commits wait for %s and not for it", other.Name).
				Next("name %s, or wait until Patroni has made %s a synchronous standby", other.Name, m.Name)
		case s.RestartDue(m, snapshot) && !s.RestartDue(other, snapshot):
			return nil, runner.Refusing("%s has a restart due, so it would be out again soon, and %s has none", m.Name,
				other.Name).
				Next("run restart.yml first, or name %s", other.Name)
		}
	}
	return []string{m.Name}, nil
}

// Foretold returns who takes over, for a plan. While the synchronous replica
// restarts, Patroni may take another for it, and then only that one can take over.
func (s Successor) Foretold(names []string, c rest.Cluster, snapshot rest.Snapshot) string {
	m, _ := c.Member(names[0])
	another := slices.ContainsFunc(c.Members, func(other rest.Member) bool {
		return !other.HoldsLock() && !other.Synchronous() && s.unfit(other, snapshot) == ""
	})
	text := strings.Join(names, " or ")
	if s.Then == nil || !s.Then(m.Name) || !m.Synchronous() || !another {
		return text
	}
	return text + ", or to whichever is synchronous by then"
}

// RestartDue says whether PostgreSQL of a member waits for a restart.
func (s Successor) RestartDue(m rest.Member, snapshot rest.Snapshot) bool {
	if s.Due != nil {
		return s.Due(m.Name)
	}
	// What etcd has of a member may be from before its restart.
	if n, ok := snapshot.Nodes[m.Name]; ok {
		return n.PendingRestart
	}
	return m.PendingRestart
}

// compare puts the best replica first. A lag that the gates allow does not count,
// since it changes from moment to moment.
func (s Successor) compare(a, b rest.Member, snapshot rest.Snapshot) int {
	for _, better := range []func(rest.Member) float64{
		func(m rest.Member) float64 { return rating(m.Synchronous()) },
		func(m rest.Member) float64 { return rating(!s.RestartDue(m, snapshot)) },
		priority,
		func(m rest.Member) float64 { return -float64(m.Lag / (mostLag + 1)) },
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

func rating(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

func priority(m rest.Member) float64 {
	if p, ok := m.Tags["failover_priority"].(float64); ok {
		return p
	}
	return 1
}

// Warning says that the new leader will soon be out for a restart of its own,
// where no better replica could take over.
func (s Successor) Warning(name string, snapshot rest.Snapshot) string {
	if !s.RestartDue(rest.Member{Name: name}, snapshot) {
		return ""
	}
	return ", which has a restart due itself, like all replicas that could take over, so another switchover will follow"
}
