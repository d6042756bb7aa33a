// Package rules decides who may be promoted, and who must stop being a primary. It does no I/O, so that a model can
// explore its decisions. docs/failover.md explains them.
package rules

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

// Sync is Patroni's key /sync. Any Quorum+1 of its members together have every acknowledged commit.
type Sync struct {
	Leader string
	Voters []string
	Quorum int
}

// Members returns the leader and the voters.
func (s Sync) Members() []string { return append([]string{s.Leader}, s.Voters...) }

// Has reports whether a name is that of the leader or of a voter. Like Patroni, it ignores case.
func (s Sync) Has(name string) bool {
	return slices.ContainsFunc(s.Members(), func(m string) bool { return strings.EqualFold(m, name) })
}

// IsAlone reports whether the member with a name is the leader, and has no voter.
func (s Sync) IsAlone(name string) bool { return s.Leader == name && len(s.Voters) == 0 }

// Term records the last promotion. It is stored in etcd without a lease. Patroni's /history cannot serve, since a
// former leader that gets the leader key back overwrites it.
type Term struct {
	Format release.Format `json:"format"`
	Leader string         `json:"leader"`
	Former string         `json:"former,omitempty"`
	// Ended is the timeline that the promotion ends.
	Ended int `json:"ended"`
	// Skipped is the last timeline number that the promotion leaves out, because an earlier candidate may have taken it.
	// Patroni and pg_rewind take two timelines with one number for the same. It is 0 if none is left out.
	Skipped int `json:"skipped,omitempty"`
	// Fenced is the last timeline on which no other member may be a primary. It exceeds Ended if an earlier candidate
	// may have begun a timeline that Leader never received.
	Fenced int `json:"fenced"`
	// Proved lists the recent timelines that ended with a proof. Their discarded WAL has no acknowledged commit.
	Proved []int `json:"proved,omitempty"`
}

// Supersedes reports whether a primary with a name and a timeline has been replaced.
func (t Term) Supersedes(name string, timeline int) bool {
	return t.Leader != "" && t.Leader != name && timeline <= t.Fenced
}

// State is what etcd holds about a cluster at one revision.
type State struct {
	Sync Sync // the zero value if commits are asynchronous
	Term Term // the zero value before the first promotion
	// IsSyncNewer means that /sync was last changed after the term was written.
	IsSyncNewer bool
}

// TrustedSync returns /sync, unless a superseded leader has overwritten it. Then only the term's leader is known to
// have every commit.
func (s State) TrustedSync() Sync {
	if s.isSyncOverwritten() {
		return Sync{Leader: s.Term.Leader}
	}
	return s.Sync
}

func (s State) isSyncOverwritten() bool {
	return s.IsSyncNewer && s.Sync.Leader != "" && s.Term.Leader != "" && s.Sync.Leader != s.Term.Leader
}

// LastLeader returns the member that was promoted last, or "" if that is unknown. A new leader writes its name into
// /sync only some time after its promotion.
func (s State) LastLeader() string {
	if s.Term.Leader != "" {
		return s.Term.Leader
	}
	return s.Sync.Leader
}

// Position is the end of a member's WAL.
type Position struct {
	Timeline int
	LSN      wal.LSN
}

// IsAhead reports whether p may have WAL that other needs.
func (p Position) IsAhead(other Position) bool {
	return p.Timeline > other.Timeline || p.Timeline == other.Timeline && p.LSN > other.LSN
}
