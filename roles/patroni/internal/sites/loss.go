package sites

import (
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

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
