// Package sites works out from the inventory how many standbys must confirm a commit so that another site
// has it, and what becomes of the cluster when a whole site is lost.
package sites

import (
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// tally counts the hosts of a site, or of several.
type tally struct {
	etcd, balancers int
	leaders         int // members that may lead
	standbys        int // members for which a commit may wait
	both            int // members that are both
	heirs           int // those of them that stream from the leader itself, so that commits do wait for them
}

func (t tally) with(p runner.Peer) tally {
	told, member := rest.PublishedBy(p)
	leads, confirms := member && !told.NoFailover, member && !told.NoSync
	for count, is := range map[*int]bool{
		&t.etcd: p.In("etcd"), &t.balancers: p.In("balancers"), &t.leaders: leads, &t.standbys: confirms,
		&t.both: leads && confirms, &t.heirs: leads && confirms && !told.Cascades,
	} {
		if is {
			*count++
		}
	}
	return t
}

// crossing is how many standbys must confirm a commit of a leader at this site, so that one of them is
// elsewhere: one more than the leader can have here.
func (t tally) crossing() int {
	switch {
	case t.leaders == 0:
		return 0
	case t.leaders > t.both: // a leader that is not one of the standbys
		return t.standbys + 1
	}
	return t.standbys
}

// site has the hosts at a site, and those that are left without it.
type site struct {
	name       string
	here, left tally
}

func (s site) keepsQuorum() bool { return s.left.etcd > s.here.etcd }

// Layout is how a cluster is spread over its sites. It is empty for a cluster with one site or none.
type Layout struct{ sites []site }

// Of returns the layout of a view's cluster. It needs what the peers publish, so Publish cannot use it.
func Of(v *runner.View) Layout {
	type layout struct{}
	return runner.PerCluster(v, layout{}, func() (l Layout) {
		names := cluster.Sites(v, "")
		if len(names) < 2 {
			return l
		}
		for _, name := range names {
			s := site{name: name}
			for p := range v.Each("") {
				if p.Site == name {
					s.here = s.here.with(p)
				} else {
					s.left = s.left.with(p)
				}
			}
			l.sites = append(l.sites, s)
		}
		return l
	})
}

// Several reports whether the cluster has more than one site.
func (l Layout) Several() bool { return len(l.sites) > 0 }

// Crossing returns the least synchronous_node_count with which another site than the leader's has every
// commit, whichever member leads. It is also the least with which Patroni promotes a member there. It is 0
// if there is no such count, because some leader would have no standby elsewhere that could follow it.
func (l Layout) Crossing() int {
	count := 0
	for _, s := range l.sites {
		if s.here.leaders > 0 && s.left.heirs == 0 {
			return 0
		}
		count = max(count, s.here.crossing())
	}
	return count
}

// KeepsQuorum reports whether etcd has a quorum without any one of several sites.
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
	Standbys int  // for which a commit waits; 0 without synchronous replication
	Strict   bool // commits stop without any standby
}

// Losses says for each site what follows when it is lost while all other hosts are well. It assumes the
// worst: that the leader is there, if it can be.
func (l Layout) Losses(c Commits) []runner.Note {
	var notes []runner.Note
	for _, s := range l.sites {
		obstacles := s.obstacles(c)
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
		notes = append(notes, runner.Note{Subject: "site " + s.name, Text: text, Figures: map[string]int64{
			"survives": figure(len(obstacles) == 0), "loses_commits": figure(loses),
		}})
	}
	return notes
}

func (s site) losesCommits(c Commits) bool {
	return s.here.leaders > 0 && (c.Standbys < s.here.crossing() || s.left.heirs == 0)
}

// obstacles are the reasons why clients cannot write again without an operator.
func (s site) obstacles(c Commits) []string {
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
		list = append(list, "commits stop without a standby (patroni.synchronous_mode_strict)")
	}
	if s.here.balancers > 0 && s.left.balancers == 0 {
		list = append(list, "no balancer is left")
	}
	return list
}

func figure(is bool) int64 {
	if is {
		return 1
	}
	return 0
}
