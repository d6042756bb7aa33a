package rules

// The steps of package failover. Their decisions are the real rules; what surrounds those is restated here, under
// the name of the function that does it.

// moveWatch is takeKey and requestFailover, at any moment: the leader may be in perfect health.
func (x *mover) moveWatch(m id) {
	if x.has(noRelease) {
		return
	}
	if x.from.holder == nobody || x.from.holder == m || x.from.left.faults == 0 || x.has(noProof) {
		return
	}
	var replicas []Replica
	for r := range x.everyone().without(x.from.holder).all {
		if other := &x.from.servers[r]; !other.isPrimary {
			replicas = append(replicas, Replica{Name: r.String(), Position: other.wal.position().expand(), CanLead: r == m})
		}
	}
	if x.rules.ChooseSuccessor(replicas) == m.String() {
		x.fail(m, "is handed the key of", x.from.holder, func(s *state, _ *server) { x.handOver(s, x.rules, m) })
	}
}

func (x *mover) handOver(s *state, read State, to id) {
	s.setHolder(to)
	if !x.has(noRewrite) {
		s.writeSync(packSync(read.TrustedSync()))
		s.isSyncNewer = read.IsSyncNewer || read.Term.Leader == ""
	}
}

func (x *mover) isSuperseded(m id) bool {
	own := &x.from.servers[m]
	return own.isPrimary && x.rules.Term.Supersedes(m.String(), int(own.wal.timeline()))
}

// moveFence is fence, by the watch or by may-reload.
func (x *mover) moveFence(m id, own *server) {
	if !x.isSuperseded(m) {
		return
	}
	x.take(m, "is fenced", nobody, func(s *state, next *server) {
		*next = server{wal: own.wal}
		if s.holder == m {
			x.handOver(s, x.rules, s.term.leader)
		}
	})
}

// mayReload is judgeReload and mayFollow.
func (x *mover) mayReload(m id, own *server) bool {
	switch holder := x.from.holder; {
	case x.has(noGuard):
		return true
	case own.isPrimary:
		return !x.isSuperseded(m)
	default:
		return holder == m || own.plan.source == holder && !x.isSuperseded(holder)
	}
}

// dropUpstream is that of may-reload.
func (x *mover) dropUpstream(m id, own *server) {
	if x.from.holder == m && own.plan.source != findID(x.rules.LastLeader()) && !x.has(noGuard) {
		own.plan.source = nobody
	}
}

// restoreSync is judgeReload on a primary whose /sync a candidate has replaced.
func (x *mover) restoreSync(s *state, m id) {
	if s.term.leader == m && x.rules.TrustedSync().Leader != x.rules.Sync.Leader && !x.has(noGuard) {
		s.writeSync(packSync(x.rules.TrustedSync()))
	}
}

// moveProof is attempt. Its look at etcd and its transaction are one step, since the latter fails if a key changed.
func (x *mover) moveProof(m id, own *server) {
	if x.has(noProof) {
		x.take(m, "skips the proof", nobody, func(s *state, own *server) {
			s.left.promotions--
			own.task, own.isPromoting = idle, true
		})
		return
	}
	read := x.undoOwnSync(m)
	x.collectEvidence(m, read)
	var others []Replica
	for r := range x.everyone().all {
		if seen := x.from.evidence.seen[r]; seen != (position{}) {
			others = append(others,
				Replica{Name: r.String(), Position: seen.expand(), HasLeft: x.from.evidence.left.has(r), CanLead: true})
		}
	}
	candidate := Replica{Name: m.String(), Position: own.wal.position().expand()}
	switch verdict := read.Judge(candidate, others); {
	case verdict.Outcome == Proved || verdict.Outcome == Unprovable:
		term, sync := read.NextTerm(candidate, verdict.Outcome == Proved)
		if own.isSyncChanged || !x.isQuorum {
			sync = Sync{Leader: candidate.Name}
		}
		x.take(m, "has its proof, and writes the term", nobody, func(s *state, own *server) {
			if !x.has(noRewrite) {
				s.writeSync(packSync(sync))
			}
			s.term, s.isSyncNewer, s.evidence = packTerm(term), false, evidence{}
			own.task, own.isPromoting, own.isSyncChanged, s.last = idle, true, false, nobody
			own.skipped = s.term.skipped
			s.left.promotions--
		})
	case verdict.Successor != "":
		to := findID(verdict.Successor)
		x.take(m, "passes the key to", to, func(s *state, _ *server) { x.handOver(s, read, to) })
	}
}

func (x *mover) undoOwnSync(m id) State {
	s := &x.from
	if x.isQuorum || !s.isSyncNewer || s.sync != (syncKey{leader: m}) || s.term.leader == m || s.earlier.leader == nobody {
		return x.rules
	}
	return keys{s.earlier, s.term, s.wasNewer}.expand()
}

// collectEvidence is weigh. A position that was read before the member left proves nothing, so none is kept.
func (x *mover) collectEvidence(m id, read State) {
	known := &x.from.evidence
	lastLeader := findID(read.LastLeader())
	if lastLeader == m {
		return // the proof may end before any member has responded
	}
	// A last leader that is no primary has the role "demoted" for a while, and then "replica".
	last := &x.from.servers[lastLeader]
	isDemoted := x.from.last == lastLeader && last.task != proving && !last.isPromoting
	isRetired := !last.isPrimary && (read.IsSyncNewer || isDemoted)
	voters := packSync(read.TrustedSync()).members().without(m)
	if isRetired && voters&^known.left != 0 {
		x.take(m, "sees that there is no primary on", lastLeader, func(s *state, _ *server) { s.evidence.left = voters })
	}
	for r := range voters.all {
		other := &x.from.servers[r]
		if !known.left.has(r) && other.source == m {
			x.take(m, "sees that it is followed by", r, func(s *state, _ *server) { s.evidence.left = known.left.with(r) })
		}
		if !other.isPrimary && known.seen[r] != other.wal.position() && (known.left.has(r) || x.has(earlyPosition)) {
			x.take(m, "reads the position of", r, func(s *state, _ *server) { s.evidence.seen[r] = other.wal.position() })
		}
	}
}

// mayRewind is prepareRewind. Patroni itself does not rewind to a timeline of the same number.
func (x *mover) mayRewind(own *server) bool {
	return own.wal.timeline() < x.from.servers[own.source].wal.timeline() && !x.isSuperseded(own.source)
}
