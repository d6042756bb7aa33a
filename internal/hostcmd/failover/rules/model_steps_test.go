package rules

// The steps of PostgreSQL, etcd and Patroni 4.0. Each is atomic, and any may follow any other: a process that is frozen
// or cut off just takes none for a while.

// step describes a transition in a trace.
type step struct {
	who  id
	what string
	whom id
}

// mover lists the successors of one state.
type mover struct {
	model
	from  state
	rules State // of from
	next  state
	visit func(step, *state)
}

// take visits the state that change makes.
func (x *mover) take(who id, what string, whom id, change func(s *state, own *server)) {
	x.next = x.from
	change(&x.next, &x.next.servers[who])
	x.acknowledge(&x.next)
	x.visit(step{who, what, whom}, &x.next)
}

// fail is take for a step that counts as a fault.
func (x *mover) fail(who id, what string, whom id, change func(s *state, own *server)) {
	if x.from.left.faults > 0 {
		x.take(who, what, whom, func(s *state, own *server) {
			s.left.faults--
			change(s, own)
		})
	}
}

func (x *mover) moveAll() {
	if x.from.holder != nobody {
		x.fail(x.from.holder, "loses the key: its lease ends", nobody, func(s *state, _ *server) { s.setHolder(nobody) })
	}
	for m := range x.everyone().all {
		own := &x.from.servers[m]
		if own.isPrimary {
			x.movePrimary(m, own)
			x.moveFence(m, own)
		} else {
			x.moveReplica(m, own)
			x.moveCandidate(m, own)
			x.moveWatch(m)
		}
		x.moveReload(m, own)
	}
}

// acknowledge has each primary acknowledge what it may. To do so later could only hide a loss.
func (x *mover) acknowledge(s *state) {
	for m := range x.everyone().all {
		own := &s.servers[m]
		if !own.isPrimary {
			continue
		}
		for record := own.wal.size() - 1; record >= 0 && own.wal[record] >= firstCommit; record-- {
			commit, confirmed := uint8(1)<<(own.wal[record]-firstCommit), uint8(0)
			for r := range own.standbys.among.all {
				if s.servers[r].source == m && s.servers[r].wal.commits()&commit != 0 {
					confirmed++
				}
			}
			if confirmed >= own.standbys.needed {
				s.acknowledged |= commit
			}
		}
	}
}

func (x *mover) movePrimary(m id, own *server) {
	s := &x.from
	if s.left.commits > 0 {
		x.take(m, "writes a commit", nobody, func(s *state, own *server) {
			s.left.commits--
			own.wal = own.wal.with(firstCommit + s.left.commits)
		})
	}
	switch {
	case own.task == swapping:
		x.take(m, "writes /sync", nobody, func(s *state, own *server) {
			own.task = checking
			s.writeSync(own.plan.sync)
			if own.plan.sync = (syncKey{}); own.plan.standbys == own.standbys {
				own.endTask()
			}
		})
	case own.task != idle:
	case s.holder == m:
		x.planVoters(m, own)
		x.fail(m, "crashes, and starts in recovery", nobody, func(_ *state, own *server) { *own = server{wal: own.wal} })
	default:
		x.take(m, "is demoted, and starts as a replica of", s.holder, func(s *state, own *server) {
			*own = server{wal: own.wal, source: s.holder}
		})
		if s.holder == nobody && !x.has(noReturn) {
			x.take(m, "makes the key again from its cache", nobody, func(s *state, _ *server) { s.setHolder(m) })
		}
	}
}

// planVoters begins a change of the voters, in the order of Patroni's quorum.py: what makes a commit easier
// to confirm is written to /sync first, and what makes it harder is reloaded first.
func (x *mover) planVoters(m id, own *server) {
	sync, now := x.from.sync, own.standbys
	begin := func(cost uint8, what string, whom id, first task, p plan) {
		if x.from.left.changes >= cost {
			x.take(m, what, whom, func(s *state, own *server) {
				s.left.changes -= cost
				own.task, own.plan = first, p
			})
		}
	}
	keyFor := func(to standbys) syncKey { return syncKey{m, to.among, to.among.size() - to.needed} }
	switch {
	case x.isQuorum && sync.leader != m:
		begin(0, "reads /sync, to become its leader", nobody, swapping,
			plan{sync: syncKey{m, sync.members().without(m), sync.quorum}, standbys: now})
		return
	case sync.voters != now.among && x.isConfirmed(m, own):
		begin(0, "reads /sync, to record its standbys", nobody, swapping, plan{sync: keyFor(now), standbys: now})
	}
	switch {
	case sync.voters != 0:
		begin(1, "reads /sync, to go on alone", nobody, swapping, plan{sync: syncKey{leader: m}})
	case now.needed > 0:
		begin(1, "finds no voter in /sync, and will go on alone", nobody, checking, plan{})
	}
	for r := range x.everyone().without(m).all {
		fewer, more := standbys{now.among.without(r), now.needed}, standbys{now.among.with(r), max(now.needed, 1)}
		switch isStreaming := x.from.servers[r].source == m; {
		case sync.voters != now.among:
		case now.among.has(r) && sync.quorum > 0:
			begin(1, "will drop the standby", r, checking, plan{standbys: fewer})
		case !now.among.has(r) && isStreaming && now.needed == 0:
			begin(1, "will add the standby", r, checking, plan{standbys: more})
		case !now.among.has(r) && isStreaming && x.isQuorum:
			begin(1, "reads /sync, to add the voter", r, swapping, plan{sync: keyFor(more), standbys: more})
		}
	}
}

// isConfirmed reports whether enough standbys have caught up with a primary.
func (x *mover) isConfirmed(m id, own *server) bool {
	var confirmed uint8
	for r := range own.standbys.among.all {
		if other := &x.from.servers[r]; other.source == m && other.wal == own.wal {
			confirmed++
		}
	}
	return confirmed >= own.standbys.needed
}

func (x *mover) moveReplica(m id, own *server) {
	s, source := &x.from, &x.from.servers[own.source]
	switch {
	case own.source == nobody || source.wal == own.wal:
	case own.wal.isPrefixOf(source.wal):
		x.take(m, "receives a record from", own.source, func(_ *state, own *server) {
			own.wal = own.wal.with(source.wal[own.wal.size()])
		})
	case source.isPrimary && s.holder == own.source && own.task == idle && x.mayRewind(own):
		x.take(m, "is rewound from", own.source, func(s *state, own *server) {
			s.isDiscarded = s.acknowledged&own.wal.commits()&^source.wal.commits() != 0
			own.wal = source.wal
		})
	}
	if own.task == idle && s.holder != nobody && s.holder != m && s.holder != own.source {
		x.take(m, "sees that the key is held by", s.holder, func(s *state, own *server) {
			own.task, own.plan.source = checking, s.holder
		})
		if x.has(restarts) {
			x.fail(m, "restarts as a replica of", s.holder, func(s *state, own *server) { own.source = s.holder })
		}
	}
}

func (x *mover) moveReload(m id, own *server) {
	reload := func(_ *state, own *server) {
		if own.source = own.plan.source; own.isPrimary {
			own.standbys = own.plan.standbys
		}
		own.endTask()
	}
	switch {
	case own.task == reloading:
		x.take(m, "reloads", nobody, reload)
	case own.task != checking:
	case !x.mayReload(m, own):
		x.take(m, "is refused its reload", nobody, func(_ *state, own *server) { own.endTask() })
	case own.isPrimary || x.has(lateReload):
		x.take(m, "passes may-reload", nobody, func(s *state, own *server) {
			own.task = reloading
			if own.isPrimary {
				x.restoreSync(s, m)
			} else {
				x.dropUpstream(m, own)
			}
		})
	default:
		x.take(m, "passes may-reload, and reloads", nobody, func(s *state, own *server) {
			x.dropUpstream(m, own)
			reload(s, own)
		})
	}
}

func (x *mover) moveCandidate(m id, own *server) {
	s := &x.from
	switch {
	case own.task == idle && s.holder == nobody && x.isHealthiest(m, own):
		x.take(m, "compares positions, and finds itself the best", nobody, func(_ *state, own *server) { own.task = elected })
	case own.task == elected && s.holder == nobody:
		x.take(m, "takes the key", nobody, func(s *state, own *server) {
			s.setHolder(m)
			own.endTask()
		})
	case own.task == elected:
		x.take(m, "finds the key taken", nobody, func(_ *state, own *server) { own.endTask() })
	case own.task == idle && s.holder == m && !own.isPromoting && s.left.promotions > 0:
		x.take(m, "starts pre_promote", nobody, func(s *state, own *server) { x.preparePromotion(s, m, own) })
	case own.task == proving && s.holder == m:
		x.moveProof(m, own)
		x.fail(m, "releases the key: its proof was killed", nobody, func(s *state, own *server) {
			s.setHolder(nobody)
			*own = server{wal: own.wal, source: own.source}
		})
	}
	if own.isPromoting {
		x.promote(m, own)
	}
	if (own.task == proving || own.task == idle && own.isPromoting) && s.holder != m {
		x.take(m, "cancels its promotion", nobody, func(_ *state, own *server) {
			*own = server{wal: own.wal, source: own.source}
		})
	}
}

// isHealthiest is Patroni's election. A member that would object may be out of reach, so only the votes count.
func (x *mover) isHealthiest(m id, own *server) bool {
	sync := x.from.sync
	if !x.isQuorum || sync.leader == m {
		return sync.members().has(m)
	}
	var votes uint8
	for r := range sync.members().all {
		if other := &x.from.servers[r]; !other.isPrimary && other.wal.size() <= own.wal.size() {
			votes++
		}
	}
	return votes > sync.quorum
}

// preparePromotion is Patroni's process_sync_replication_prepromote.
func (x *mover) preparePromotion(s *state, m id, own *server) {
	own.task = proving
	if x.isQuorum {
		among := s.sync.members().without(m)
		own.standbys = standbys{among, among.size() - s.sync.quorum}
		return
	}
	earlier, wasNewer := s.sync, s.isSyncNewer
	if s.sync == (syncKey{leader: m}) && s.earlier.leader != nobody {
		earlier, wasNewer = s.earlier, s.wasNewer
	}
	s.writeSync(syncKey{leader: m})
	s.earlier, s.wasNewer = earlier, wasNewer
}

// promote begins the first timeline that is not skipped, or one after a newer of which the archive may have told it.
func (x *mover) promote(m id, own *server) {
	last := max(own.wal.timeline(), own.skipped)
	newest := last
	for r := range x.everyone().all {
		newest = max(newest, x.from.servers[r].wal.timeline())
	}
	for timeline := last + 1; timeline <= newest+1; timeline++ {
		x.take(m, "is promoted", nobody, func(s *state, own *server) {
			*own = server{wal: own.wal.with(timeline), isPrimary: true, standbys: own.standbys}
			if s.term.leader == m || x.has(noProof) { // otherwise it was replaced before it woke
				s.last = m
			}
		})
	}
}
