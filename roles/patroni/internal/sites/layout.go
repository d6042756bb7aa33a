// Package sites computes from the inventory how many replicas must confirm a commit for it to reach another site, and
// what happens to the cluster when a whole site is lost.
package sites

import (
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/guard/groups"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// hostCounts counts the hosts of one or more sites.
type hostCounts struct {
	etcd, balancers int
	leaders         int // members that may become the leader
	standbys        int // members that may be synchronous
	both            int // members counted in both leaders and standbys
	successors      int // members counted in both that stream directly from the leader, so commits can wait for them
}

func (t hostCounts) withHost(p runner.Peer) hostCounts {
	published, member := rest.PublishedBy(p)
	leads, confirms := member && !published.NoFailover, member && !published.NoSync
	for count, is := range map[*int]bool{
		&t.etcd: p.In("etcd"), &t.balancers: p.In("balancers"), &t.leaders: leads, &t.standbys: confirms,
		&t.both: leads && confirms, &t.successors: leads && confirms && !published.Cascades,
	} {
		if is {
			*count++
		}
	}
	return t
}

// crossSiteCount returns how many replicas must confirm a commit to guarantee that one of them is at another site, when
// the leader is at this site. That is one more than the number of synchronous replicas that this site can provide.
func (t hostCounts) crossSiteCount() int {
	switch {
	case t.leaders == 0:
		return 0
	case t.leaders > t.both: // the leader may be a member that is not counted in standbys
		return t.standbys + 1
	}
	return t.standbys
}

// site holds the host counts at a site and outside it.
type site struct {
	name       string
	here, left hostCounts
}

func (s site) keepsQuorum() bool { return s.left.etcd > s.here.etcd }

// Layout is how a cluster is spread over its sites. It is empty for a cluster with fewer than two sites.
type Layout struct{ sites []site }

// Of returns the layout of a view's cluster. It reads the results of the other hosts' Publish methods, so it must not
// be called from Publish.
func Of(v *runner.View) Layout {
	type layout struct{}
	return runner.PerCluster(v, layout{}, func() (l Layout) {
		names := groups.Sites(v, "")
		if len(names) < 2 {
			return l
		}
		for _, name := range names {
			s := site{name: name}
			for p := range v.Each("") {
				if p.Site == name {
					s.here = s.here.withHost(p)
				} else {
					s.left = s.left.withHost(p)
				}
			}
			l.sites = append(l.sites, s)
		}
		return l
	})
}

// Several reports whether the cluster has more than one site.
func (l Layout) Several() bool { return len(l.sites) > 0 }

// Crossing returns the minimum synchronous_node_count with which every commit reaches a site other than the leader's,
// whichever member is the leader. Patroni promotes a member at another site only with at least this count. Crossing
// returns 0 if no count suffices, because some leader would have no possible successor at another site.
func (l Layout) Crossing() int {
	count := 0
	for _, s := range l.sites {
		if s.here.leaders > 0 && s.left.successors == 0 {
			return 0
		}
		count = max(count, s.here.crossSiteCount())
	}
	return count
}

// KeepsQuorum reports whether there are several sites and etcd keeps its quorum after losing any one of them.
func (l Layout) KeepsQuorum() bool {
	for _, s := range l.sites {
		if !s.keepsQuorum() {
			return false
		}
	}
	return l.Several()
}

// Commits is how commits are confirmed.
type Commits struct {
	Standbys int  // replicas that a commit waits for; 0 without synchronous replication
	Strict   bool // commits block if no replica is left
}

// Losses reports, for each site, what happens if it is lost while all other hosts are healthy. It assumes the worst
// case: the leader is at the lost site, provided that a member there can be the leader.
func (l Layout) Losses(c Commits) []runner.Note {
	var notes []runner.Note
	for _, s := range l.sites {
		obstacles := s.failoverObstacles(c)
		text := "the cluster survives the loss of site " + s.name
		if len(obstacles) > 0 {
			text = "the cluster does not survive the loss of site " + s.name + ": " + strings.Join(obstacles, "; ")
		}
		loses := s.losesCommits(c)
		if loses {
			text += "; acknowledged commits can be lost"
		} else {
			text += "; no acknowledged commit is lost"
		}
		notes = append(notes, runner.Note{Subject: "site " + s.name, Text: advice.Say(text), Figures: map[string]int64{
			"survives": boolToInt(len(obstacles) == 0), "loses_commits": boolToInt(loses),
		}})
	}
	return notes
}

func (s site) losesCommits(c Commits) bool {
	return s.here.leaders > 0 && (c.Standbys < s.here.crossSiteCount() || s.left.successors == 0)
}

// failoverObstacles returns the reasons why clients could not resume writing without manual intervention after the loss
// of this site.
func (s site) failoverObstacles(c Commits) []string {
	var list []string
	if !s.keepsQuorum() {
		list = append(list, fmt.Sprintf("etcd loses its quorum (%d of %d members are left), so there is no failover",
			s.left.etcd, s.left.etcd+s.here.etcd))
	}
	switch {
	case s.left.leaders == 0:
		list = append(list, "no member is left that can be promoted")
	case c.Standbys > 0 && s.losesCommits(c):
		list = append(list, "if the leader is there, Patroni may promote no other member, "+
			"since commits need not wait for another site (patroni.synchronous_site)")
	case c.Strict && s.left.standbys < 2:
		list = append(list, "commits stop without a synchronous replica (patroni.synchronous_mode_strict)")
	}
	if s.here.balancers > 0 && s.left.balancers == 0 {
		list = append(list, "no balancer is left")
	}
	return list
}

func boolToInt(is bool) int64 {
	if is {
		return 1
	}
	return 0
}
