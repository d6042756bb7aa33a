package rules

import (
	"bytes"
	"math/bits"
	"slices"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

// The state of the model is small and comparable, so that millions fit into a map.

// id is a member. The first leader is 1.
type id uint8

const nobody id = 0

const maxMembers = 5

var names = []string{"", "L", "A", "B", "C", "D"}

func (m id) String() string { return names[m] }

func findID(name string) id { return id(slices.Index(names, name)) }

// set is a set of members.
type set uint8

func (s set) has(m id) bool    { return s&(1<<m) != 0 }
func (s set) with(m id) set    { return s | 1<<m }
func (s set) without(m id) set { return s &^ (1 << m) }
func (s set) size() uint8      { return uint8(bits.OnesCount8(uint8(s))) }

func (s set) all(yield func(id) bool) {
	for m := id(1); m <= maxMembers; m++ {
		if s.has(m) && !yield(m) {
			return
		}
	}
}

// log is a member's WAL. A record is the number of the timeline that it begins, or a commit from firstCommit on.
type log [6]byte

const firstCommit = 'a'

func (l log) size() int {
	if n := bytes.IndexByte(l[:], 0); n >= 0 {
		return n
	}
	return len(l)
}

func (l log) with(record byte) log {
	l[l.size()] = record
	return l
}

func (l log) isPrefixOf(other log) bool { return bytes.HasPrefix(other[:], l[:l.size()]) }

func (l log) timeline() uint8 {
	timeline := uint8(1)
	for _, record := range l {
		if record < firstCommit {
			timeline = max(timeline, record)
		}
	}
	return timeline
}

// commits returns a bit for each commit.
func (l log) commits() (mask uint8) {
	for _, record := range l {
		if record >= firstCommit {
			mask |= 1 << (record - firstCommit)
		}
	}
	return mask
}

// position is a Position. The zero value is unknown.
type position struct{ timeline, lsn uint8 }

func (l log) position() position { return position{l.timeline(), uint8(l.size())} }

func (p position) expand() Position { return Position{Timeline: int(p.timeline), LSN: wal.LSN(p.lsn)} }

// syncKey is a Sync.
type syncKey struct {
	leader id
	voters set
	quorum uint8
}

func (k syncKey) members() set { return k.voters.with(k.leader) }

func (k syncKey) expand() Sync {
	sync := Sync{Leader: k.leader.String(), Quorum: int(k.quorum)}
	for m := range k.voters.all {
		sync.Voters = append(sync.Voters, m.String())
	}
	return sync
}

func packSync(sync Sync) syncKey {
	k := syncKey{leader: findID(sync.Leader), quorum: uint8(sync.Quorum)}
	for _, name := range sync.Voters {
		k.voters = k.voters.with(findID(name))
	}
	return k
}

// termKey is a Term without Proved, on which no decision rests.
type termKey struct {
	leader, former         id
	ended, skipped, fenced uint8
}

func (k termKey) expand() Term {
	return Term{
		Leader: k.leader.String(), Former: k.former.String(), Ended: int(k.ended), Skipped: int(k.skipped),
		Fenced: int(k.fenced),
	}
}

func packTerm(t Term) termKey {
	return termKey{findID(t.Leader), findID(t.Former), uint8(t.Ended), uint8(t.Skipped), uint8(t.Fenced)}
}

// keys is a State.
type keys struct {
	sync        syncKey
	term        termKey
	isSyncNewer bool
}

func (k keys) expand() State {
	return State{Sync: k.sync.expand(), Term: k.term.expand(), IsSyncNewer: k.isSyncNewer}
}

// standbys is synchronous_standby_names: ANY needed (among).
type standbys struct {
	among  set
	needed uint8
}

// task is what a member's Patroni is in the middle of.
type task uint8

const (
	idle      task = iota
	elected        // it has compared positions, and will take the key
	proving        // pre_promote runs
	swapping       // it has read /sync, which is unchanged since, and will write plan.sync
	checking       // may-reload will run
	reloading      // may-reload has succeeded
)

// plan is what a task will write.
type plan struct {
	sync     syncKey
	standbys standbys // of a primary
	source   id       // of a replica
}

// server is a member's PostgreSQL and Patroni.
type server struct {
	wal       log
	isPrimary bool
	// isPromoting means that pre_promote has succeeded. The promotion waits for the replay, which may take long.
	isPromoting bool
	skipped     uint8 // Term.Skipped of that promotion
	// isSyncChanged means that /sync was written since pre_promote began.
	isSyncChanged bool
	source        id // primary_conninfo
	standbys      standbys
	task          task
	plan          plan
}

// evidence is what the proof of the key's holder has collected in this tenure.
type evidence struct {
	left set
	seen [maxMembers + 1]position
}

// budget is how often each kind of event may still happen.
type budget struct {
	commits    uint8
	faults     uint8 // a key that vanishes or is handed over, a crash, or a proof that is killed
	changes    uint8 // of a leader's voters
	promotions uint8
}

type state struct {
	servers [maxMembers + 1]server
	holder  id
	keys
	// earlier is /sync before the candidates' Patronis replaced it, which they do unless synchronous_mode is quorum.
	earlier      syncKey
	wasNewer     bool
	evidence     evidence
	left         budget
	acknowledged uint8 // a bit for each commit
	last         id    // the member that was promoted last
	isDiscarded  bool  // a rewind has discarded an acknowledged commit
}

func (s *state) isLost() bool {
	return s.isDiscarded || s.last != nobody && s.acknowledged&^s.servers[s.last].wal.commits() != 0
}

// setHolder begins a tenure.
func (s *state) setHolder(m id) { s.holder, s.evidence = m, evidence{} }

// writeSync makes each pending compare-and-swap fail.
func (s *state) writeSync(k syncKey) {
	s.sync, s.isSyncNewer, s.earlier, s.wasNewer = k, true, syncKey{}, false
	for m := range s.servers {
		switch v := &s.servers[m]; v.task {
		case swapping:
			v.endTask()
		case proving:
			v.isSyncChanged = true
		}
	}
}

func (v *server) endTask() { v.task, v.plan = idle, plan{} }
