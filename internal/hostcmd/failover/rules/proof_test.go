package rules

import (
	"reflect"
	"testing"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

func newReplica(name string, timeline int, lsn wal.LSN) Replica {
	return Replica{Name: name, Position: Position{timeline, lsn}, HasLeft: true, CanLead: true, Priority: 1}
}

func (r Replica) with(change func(r *Replica)) Replica {
	change(&r)
	return r
}

var (
	a, b       = newReplica("a", 1, 100), newReplica("b", 1, 100)
	bAhead     = newReplica("b", 1, 101)
	bExcluded  = bAhead.with(func(r *Replica) { r.CanLead = false })
	threeNodes = State{Sync: Sync{"l", []string{"a", "b"}, 1}, Term: Term{Leader: "l"}, IsSyncNewer: true}
	oneVoter   = State{Sync: Sync{"l", []string{"A"}, 0}, Term: Term{Leader: "l"}, IsSyncNewer: true}
	// bPromoted is the term that b has written as the successor of l.
	bPromoted = Term{Leader: "b", Former: "l", Ended: 1, Fenced: 1}
)

func TestChooseBest(t *testing.T) {
	for name, c := range map[string]struct {
		other Replica
		want  string
	}{
		"a tie goes by name":       {b, "a"},
		"more WAL":                 {bAhead, "b"},
		"a later timeline":         {newReplica("b", 2, 99), "b"},
		"a higher priority":        {b.with(func(r *Replica) { r.Priority = 2 }), "b"},
		"WAL before priority":      {newReplica("b", 1, 99).with(func(r *Replica) { r.Priority = 2 }), "a"},
		"less to replay":           {newReplica("0", 1, 100).with(func(r *Replica) { r.Backlog = 1 }), "a"},
		"priority before backlog":  {b.with(func(r *Replica) { r.Priority, r.Backlog = 2, 1 }), "b"},
		"one that cannot be tried": {bExcluded, "a"},
	} {
		for _, replicas := range [][]Replica{{a, c.other}, {c.other, a}} {
			if got := ChooseBest(replicas); got != c.want {
				t.Errorf("%s: got %q, want %q", name, got, c.want)
			}
		}
	}
	if got := ChooseBest([]Replica{bExcluded}); got != "" {
		t.Errorf("chose %q, which cannot lead", got)
	}
}

func TestChooseSuccessor(t *testing.T) {
	overwritten := State{Sync: Sync{Leader: "l", Voters: []string{"a"}}, Term: bPromoted, IsSyncNewer: true}
	for name, c := range map[string]struct {
		state    State
		replicas []Replica
		want     string
	}{
		"the best voter":                      {threeNodes, []Replica{a, bAhead}, "b"},
		"too few for a proof":                 {threeNodes, []Replica{a}, ""},
		"a voter that cannot lead counts":     {threeNodes, []Replica{a, bExcluded}, "a"},
		"only voters, in any case":            {oneVoter, []Replica{a, bAhead}, "a"},
		"no voter runs":                       {oneVoter, []Replica{b}, ""},
		"asynchronous commits":                {State{}, []Replica{a, b}, ""},
		"the voters of a superseded leader":   {overwritten, []Replica{a}, ""},
		"the term's leader, after that write": {overwritten, []Replica{a, b}, "b"},
	} {
		if got := c.state.ChooseSuccessor(c.replicas); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// The model shows that Judge is safe. These cases show that it refuses no more than it must.
func TestJudge(t *testing.T) {
	bStreaming := b.with(func(r *Replica) { r.HasLeft = false })
	missing := []string{"l", "b"}
	for name, c := range map[string]struct {
		state     State
		candidate Replica
		others    []Replica
		want      Verdict
	}{
		"the other voter has left":  {threeNodes, a, []Replica{b}, Verdict{Outcome: Proved}},
		"the former leader is back": {threeNodes, a, []Replica{newReplica("l", 1, 100), bAhead}, Verdict{Outcome: Proved}},
		"the only voter":            {oneVoter, a, []Replica{bAhead}, Verdict{Outcome: Proved}},
		"the last leader":           {threeNodes, newReplica("l", 1, 100), nil, Verdict{Outcome: Proved}},
		"a voter has not left":      {threeNodes, a, []Replica{bStreaming}, Verdict{Wait, "", missing}},
		"no voter has left":         {threeNodes, a, []Replica{newReplica("c", 1, 100)}, Verdict{Wait, "", missing}},
		"a voter is ahead":          {threeNodes, a, []Replica{bAhead}, Verdict{Behind, "b", missing}},
		"and cannot lead":           {threeNodes, a, []Replica{bExcluded}, Verdict{Behind, "", missing}},
		"the last leader lacks WAL": {threeNodes, newReplica("l", 1, 99), []Replica{b}, Verdict{Behind, "b", missing[1:]}},
		"an ended timeline": {
			State{Sync{Leader: "b"}, bPromoted, true}, a, nil, Verdict{Outcome: Superseded, Successor: "b"},
		},
		"asynchronous": {State{Term: bPromoted}, a, nil, Verdict{Outcome: Unprovable}},
		"asynchronous, the former leader": {
			State{Term: bPromoted}, newReplica("l", 1, 200), nil, Verdict{Outcome: Superseded, Successor: "b"},
		},
	} {
		if got := c.state.Judge(c.candidate, c.others); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// Discarded WAL of a timeline in Proved is deleted after a week.
func TestATimelineIsProvedOnlyIfItsLastEndWas(t *testing.T) {
	s := threeNodes
	s.Term, _ = s.NextTerm(a, true)
	if !reflect.DeepEqual(s.Term.Proved, []int{1}) {
		t.Errorf("after a proof: %+v", s.Term)
	}
	if forced, _ := s.NextTerm(b, false); len(forced.Proved) != 0 {
		t.Errorf("after a forced promotion from the same timeline: %+v", forced)
	}
}

func TestNoTwoPromotionsTakeOneTimeline(t *testing.T) {
	s := threeNodes
	for _, step := range []struct {
		name, member       string
		ended, wantedBegun int
	}{
		{"the first promotion", "a", 1, 2},
		{"nobody has seen timeline 2", "b", 1, 3},
		{"the same promotion again", "b", 1, 3},
		{"its leader has not seen timeline 3", "a", 2, 6},
		{"nobody has seen timeline 6", "l", 1, 9},
		{"an ordinary failover", "b", 9, 10},
		{"and the next", "a", 10, 11},
	} {
		s.Term, _ = s.NextTerm(newReplica(step.member, step.ended, 100), true)
		begun := max(step.ended, s.Term.Skipped) + 1
		if begun != step.wantedBegun {
			t.Fatalf("%s: timeline %d begins, want %d", step.name, begun, step.wantedBegun)
		}
		if s.Term.Skipped > 0 && !s.Term.Supersedes("late", begun+1) {
			t.Errorf("%s: an earlier candidate may begin timeline %d", step.name, begun+1)
		}
	}
}
