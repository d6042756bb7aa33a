package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// model is a cluster, and the bounds within which all its histories are explored.
type model struct {
	members  uint8
	isQuorum bool  // otherwise synchronous_mode is on
	count    uint8 // synchronous_node_count
	budget   budget
	variant  variant
}

// variant is a set of mutations of the product, and of events that the model otherwise leaves out.
type variant uint16

const (
	noProof       variant = 1 << iota // Patroni alone: no proof, no term and no watch
	noGuard                           // may-reload allows everything
	earlyPosition                     // a voter's position counts although it was read before the voter left
	noRewrite                         // the handover and the proof leave /sync alone
	noReturn                          // no former leader makes the key again
	noRelease                         // early_failover is off, so the key only expires

	// The known limits. Each lets a replica that a proof has counted return to a leader that has been replaced.

	restarts   // a replica starts meanwhile, which no guard precedes
	lateReload // a replica stands still between may-reload and the reload

	knownLimits = restarts | lateReload
)

func (m model) has(v variant) bool { return m.variant&v != 0 }

func (m model) everyone() set { return 1<<(m.members+1) - 2 }

func (m model) String() string {
	mode := "on"
	if m.isQuorum {
		mode = "quorum"
	}
	return fmt.Sprintf("members=%d,mode=%s,count=%d,commits=%d,faults=%d,changes=%d,promotions=%d", m.members, mode,
		m.count, m.budget.commits, m.budget.faults, m.budget.changes, m.budget.promotions)
}

// start returns a healthy cluster, whose leader has recorded its term.
func (m model) start() state {
	const leader id = 1
	voters := m.everyone().without(leader)
	if !m.isQuorum {
		voters &= 1<<(m.count+2) - 1
	}
	s := state{holder: leader, last: leader, left: m.budget}
	s.keys = keys{sync: syncKey{leader, voters, voters.size() - m.count}, isSyncNewer: true}
	if !m.has(noProof) {
		s.term.leader = leader
	}
	for r := range m.everyone().all {
		s.servers[r].source = leader
	}
	s.servers[leader] = server{isPrimary: true, standbys: standbys{voters, m.count}}
	return s
}

// result is what a search has found.
type result struct {
	states int
	// loss is a shortest history that loses an acknowledged commit, or "".
	loss string
	// hasFailedOver means that in some history another member was promoted, and then acknowledged a commit of its own.
	hasFailedOver bool
}

// search visits the states breadth-first, until the first loss.
func (m model) search() (r result) {
	states, parents := []state{m.start()}, []int32{0}
	isKnown := map[state]bool{m.renumber(&states[0]): true}
	x := &mover{model: m}
	var at int32
	x.visit = func(_ step, s *state) {
		if key := m.renumber(s); !isKnown[key] {
			isKnown[key] = true
			states, parents = append(states, *s), append(parents, at)
		}
	}
	expanded := map[keys]State{}
	for ; int(at) < len(states); at++ {
		x.from = states[at]
		if x.from.isLost() {
			r.loss = m.describePath(states, parents, at)
			break
		}
		r.hasFailedOver = r.hasFailedOver || x.from.hasFailedOver()
		if _, is := expanded[x.from.keys]; !is {
			expanded[x.from.keys] = x.from.expand()
		}
		x.rules = expanded[x.from.keys]
		x.moveAll()
	}
	r.states = len(states)
	return r
}

// renumber orders the first replicas by their states, so that most states that differ only by names are visited once.
func (m model) renumber(s *state) state {
	var rank [maxMembers + 1]uint64
	for r := range m.everyone().all {
		v := &s.servers[r]
		rank[r] = uint64(v.wal.size())<<8 | uint64(v.task)
		for _, is := range [...]bool{
			v.isPrimary, v.isPromoting, r == s.holder, r == s.term.leader, s.sync.voters.has(r), s.evidence.left.has(r),
			s.evidence.seen[r].timeline > 0, s.evidence.seen[r].lsn > 0, v.source == 1, v.plan.source == 1,
		} {
			if rank[r] <<= 1; is {
				rank[r]++
			}
		}
	}
	order := [...]id{0, 1, 2, 3, 4, 5}
	slices.SortStableFunc(order[2:m.members+1], func(a, b id) int { return cmp.Compare(rank[b], rank[a]) })
	if slices.IsSorted(order[:]) {
		return *s
	}
	var to renaming
	for next, former := range order {
		to[former] = id(next)
	}
	return to.state(s)
}

// renaming has the new id of each member.
type renaming [maxMembers + 1]id

func (to renaming) set(members set) (renamed set) {
	for m := range members.all {
		renamed = renamed.with(to[m])
	}
	return renamed
}

func (to renaming) sync(k syncKey) syncKey { return syncKey{to[k.leader], to.set(k.voters), k.quorum} }

func (to renaming) state(s *state) state {
	next := *s
	for m, v := range s.servers {
		v.source, v.plan.source, v.plan.sync = to[v.source], to[v.plan.source], to.sync(v.plan.sync)
		v.standbys.among, v.plan.standbys.among = to.set(v.standbys.among), to.set(v.plan.standbys.among)
		next.servers[to[m]], next.evidence.seen[to[m]] = v, s.evidence.seen[m]
	}
	next.holder, next.last, next.evidence.left = to[s.holder], to[s.last], to.set(s.evidence.left)
	next.sync, next.earlier = to.sync(s.sync), to.sync(s.earlier)
	next.term.leader, next.term.former = to[s.term.leader], to[s.term.former]
	return next
}

func (s *state) hasFailedOver() bool {
	wal := s.servers[s.last].wal
	return s.last > 1 && s.acknowledged&log{wal[wal.size()-1]}.commits() != 0
}

// describePath finds the steps again, so that the search need not store them.
func (m model) describePath(states []state, parents []int32, end int32) string {
	var lines []string
	for at := end; at != 0; at = parents[at] {
		var line string
		x := &mover{model: m, from: states[parents[at]], rules: states[parents[at]].expand()}
		x.visit = func(taken step, s *state) {
			if *s == states[at] {
				line = strings.TrimSpace(fmt.Sprint(taken.who, " ", taken.what, " ", taken.whom))
			}
		}
		x.moveAll()
		if states[at].acknowledged != x.from.acknowledged {
			line += ", and a commit is acknowledged"
		}
		if states[at].keys != x.from.keys {
			line += fmt.Sprintf("\t%v", states[at].expand())
		}
		lines = append(lines, line)
	}
	slices.Reverse(lines)
	return strings.Join(lines, "\n")
}
