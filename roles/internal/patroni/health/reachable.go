package health

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// explainUnreachable returns which balancers cannot reach a member, or "".
func (s Successor) explainUnreachable(name string) string {
	if len(s.Unreachable[name]) == 0 {
		return ""
	}
	return "cannot be reached from " + strings.Join(s.Unreachable[name], " and from ")
}

// listUnreachable returns the replicas that could take over if the balancers could reach them.
func (s Successor) listUnreachable(c rest.Cluster, snapshot rest.Snapshot) []rest.Member {
	regardless := s
	regardless.Unreachable = nil
	return slices.DeleteFunc(slices.Clone(c.Members), func(m rest.Member) bool {
		return m.HoldsLock() || len(s.Unreachable[m.Name]) == 0 || regardless.whyUnfit(m, snapshot) != ""
	})
}

// refuseUnreachable returns the refusal for replicas that must not take over. what says what is refused.
func (s Successor) refuseUnreachable(what string, replicas []rest.Member) error {
	reasons := lists.Map(replicas, func(m rest.Member) string { return m.Name + " " + s.explainUnreachable(m.Name) })
	return runner.Refusing("%s", what).
		Because("%s. Afterwards, clients could not write through such a balancer, or no replica could follow",
			strings.Join(reasons, "; ")).
		Next("check the network and the firewalls between these hosts").
		Next("if the balancer lacks the member, run `pgrun site.yml`").
		Next("then run the same command again")
}

// checkReachable refuses if the balancers cannot reach the named replica, or any of those that Patroni would promote.
func (s Successor) checkReachable(c rest.Cluster, snapshot rest.Snapshot) error {
	unreachable := s.listUnreachable(c, snapshot)
	if i := slices.IndexFunc(unreachable, func(m rest.Member) bool { return m.Name == s.Named }); i >= 0 {
		return s.refuseUnreachable(s.Named+" cannot take over", unreachable[i:i+1])
	}
	if err := s.RequireOneReachable(c, snapshot); err != nil {
		return err
	}
	synchronous := slices.DeleteFunc(slices.Clone(unreachable), func(m rest.Member) bool { return !m.Synchronous() })
	if len(synchronous) > 0 && !slices.ContainsFunc(c.Members, func(m rest.Member) bool {
		return m.Synchronous() && s.whyUnfit(m, snapshot) == ""
	}) {
		return s.refuseUnreachable("only a synchronous replica can take over", synchronous)
	}
	return nil
}

// RequireOneReachable refuses if the balancers cannot reach any of the replicas that could take over. It ignores which
// replica is synchronous, since that changes while replicas restart.
func (s Successor) RequireOneReachable(c rest.Cluster, snapshot rest.Snapshot) error {
	unreachable := s.listUnreachable(c, snapshot)
	if len(unreachable) == 0 || slices.ContainsFunc(c.Members, func(m rest.Member) bool {
		return !m.HoldsLock() && s.whyUnfit(m, snapshot) == ""
	}) {
		return nil
	}
	return s.refuseUnreachable("there is no replica that could take over", unreachable)
}

// RequireAllReachable refuses if a failover, in which Patroni chooses, could end on a replica that a balancer cannot
// reach.
func (s Successor) RequireAllReachable(c rest.Cluster, snapshot rest.Snapshot) error {
	if unreachable := s.listUnreachable(c, snapshot); len(unreachable) > 0 {
		return s.refuseUnreachable("Patroni may promote any replica", unreachable)
	}
	return nil
}
