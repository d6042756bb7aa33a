package rules

import (
	"cmp"
	"slices"
	"strings"
)

// Replica is what is known of a member that is in recovery.
type Replica struct {
	Name     string
	Position Position
	// HasLeft means that the member could no longer confirm commits of the last leader when Position was read.
	HasLeft bool
	// CanLead means that Patroni would promote the member, and that its replay does not hang.
	CanLead  bool
	Priority int
	// SortsDifferently means that clients would wait for the rebuild of indexes.
	SortsDifferently bool
	Backlog          int64 // bytes that it has received and not replayed
}

// Outcome is what a candidate does next.
type Outcome int

// The outcomes of Judge.
const (
	// Wait means that too few members have left the last leader.
	Wait Outcome = iota
	// Proved means that the candidate has every acknowledged commit, and that the last leader can acknowledge no more.
	Proved
	// Unprovable means that commits are asynchronous, so the candidate is promoted without a proof.
	Unprovable
	// Behind means that the proof needs a member that is ahead of the candidate.
	Behind
	// Superseded means that a promotion has ended the candidate's timeline.
	Superseded
)

// Verdict is the result of Judge.
type Verdict struct {
	Outcome Outcome
	// Successor should get the leader key instead, after Behind or Superseded. It may be "".
	Successor string
	// Missing are the members for which the proof waits.
	Missing []string
}

// Judge decides whether the member that holds the leader key may be promoted. It may not while the last leader can
// have a commit confirmed, or has had one confirmed that the candidate lacks. If Quorum+1 members of /sync have left
// that leader, the others are too few to confirm a commit, and one of those that left has each earlier commit.
//
// The candidate itself counts, since its promotion ends its streaming and replays all that it has received.
func (s State) Judge(candidate Replica, others []Replica) Verdict {
	switch {
	case s.LastLeader() == candidate.Name:
		// It has its own commits, unless its data was replaced.
		ahead := slices.DeleteFunc(slices.Clone(others), func(r Replica) bool {
			return !r.Position.IsAhead(candidate.Position)
		})
		if successor := ChooseBest(ahead); successor != "" && !s.isPending(candidate) {
			return Verdict{Outcome: Behind, Successor: successor, Missing: []string{successor}}
		}
		return Verdict{Outcome: Proved}
	case s.isEnded(candidate):
		return Verdict{Outcome: Superseded, Successor: s.Term.Leader}
	case s.Sync.Leader == "":
		return Verdict{Outcome: Unprovable}
	}
	sync := s.TrustedSync()
	missing := slices.DeleteFunc(sync.Members(), func(m string) bool { return strings.EqualFold(m, candidate.Name) })
	var ahead []Replica
	for _, r := range others {
		switch {
		case !sync.Has(r.Name):
		case r.Position.IsAhead(candidate.Position), s.isPending(r):
			ahead = append(ahead, r)
		case r.HasLeft:
			missing = slices.DeleteFunc(missing, func(m string) bool { return strings.EqualFold(m, r.Name) })
		}
	}
	switch {
	case len(sync.Members())-len(missing) > sync.Quorum:
		return Verdict{Outcome: Proved}
	case len(ahead) > 0:
		return Verdict{Outcome: Behind, Successor: ChooseBest(ahead), Missing: missing}
	}
	return Verdict{Outcome: Wait, Missing: missing}
}

// isEnded reports whether the term's leader may have acknowledged commits of which no proof could tell. While /sync is
// as its promotion left it, those commits need the same voters as before.
func (s State) isEnded(candidate Replica) bool {
	if s.Term.Leader == "" || candidate.Position.Timeline > s.Term.Ended {
		return false
	}
	if s.Sync.Leader == "" {
		return candidate.Name == s.Term.Former
	}
	return s.IsSyncNewer
}

// isPending reports whether a replica has had its proof, so that its promotion may still come.
func (s State) isPending(r Replica) bool {
	return r.Name == s.Term.Leader && r.Position.Timeline <= s.Term.Ended
}

// maxProved bounds the record in etcd.
const maxProved = 64

// NextTerm returns the term and the value of /sync that a candidate stores before it is promoted.
func (s State) NextTerm(candidate Replica, isProved bool) (Term, Sync) {
	ended, sync := candidate.Position.Timeline, s.Sync
	if s.isSyncOverwritten() {
		sync = Sync{Leader: candidate.Name}
	}
	if s.Term.Leader == candidate.Name && s.Term.Ended == ended { // an earlier attempt got as far as this
		return s.Term, sync
	}
	next := Term{Leader: candidate.Name, Former: s.LastLeader(), Ended: ended}
	next.Fenced = max(ended, s.Term.Fenced)
	if next.Former == candidate.Name {
		next.Former = s.Term.Former
	}
	if s.Term.Leader != "" && ended <= max(s.Term.Ended, s.Term.Skipped) {
		next.Skipped = s.Term.Fenced + 1
		// The earlier candidate chooses its timeline when its replay ends, perhaps after this member has taken the next.
		next.Fenced = next.Skipped + 2
	}
	next.Proved = slices.DeleteFunc(slices.Clone(s.Term.Proved), func(timeline int) bool { return timeline == ended })
	if isProved {
		next.Proved = append(next.Proved[max(0, len(next.Proved)-maxProved):], ended)
	}
	return next, sync
}

// ChooseBest returns the name of the replica that should be promoted, or "" if none can lead. It has the most WAL, then
// no indexes to rebuild, then the highest priority, then the least to replay.
func ChooseBest(replicas []Replica) string {
	replicas = slices.DeleteFunc(slices.Clone(replicas), func(r Replica) bool { return !r.CanLead })
	if len(replicas) == 0 {
		return ""
	}
	return slices.MaxFunc(replicas, func(a, b Replica) int {
		return cmp.Or(cmp.Compare(a.Position.Timeline, b.Position.Timeline), cmp.Compare(a.Position.LSN, b.Position.LSN),
			cmp.Compare(b.countRebuilds(), a.countRebuilds()), cmp.Compare(a.Priority, b.Priority),
			cmp.Compare(b.Backlog, a.Backlog), cmp.Compare(b.Name, a.Name))
	}).Name
}

func (r Replica) countRebuilds() int {
	if r.SortsDifferently {
		return 1
	}
	return 0
}

// ChooseSuccessor returns the voter that should get the key of a leader that does not serve. It returns "" if the
// replicas are too few for a proof, since the leader would then be demoted for nothing.
func (s State) ChooseSuccessor(replicas []Replica) string {
	sync := s.TrustedSync()
	voters := slices.DeleteFunc(slices.Clone(replicas), func(r Replica) bool { return !sync.Has(r.Name) })
	if sync.Leader == "" || len(voters) <= sync.Quorum {
		return ""
	}
	return ChooseBest(voters)
}
