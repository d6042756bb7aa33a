// Package revision remembers which inventory was applied to a cluster, and by whom. It is a memory, not a state: what a
// run does follows from the inventory and the hosts alone, and everything works without it.
//
// Each host keeps its own State, and the Log of the whole cluster, so that the log outlives any one host. Only a State
// has digests of secrets, and only of those that its host gets anyway.
package revision

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/runner"
)

// Origin says which run has made a revision.
type Origin struct {
	ID        string    `json:"id"`
	Number    int       `json:"number"`
	Time      time.Time `json:"time"` // by the controller's clock
	User      string    `json:"user"` // NAME@MACHINE
	Directory string    `json:"directory"`
	Playbook  string    `json:"playbook"`
	Release   string    `json:"release"`

	Commit string `json:"commit,omitempty"`
	// IsModified is set if a file of the inventory differed from the commit.
	IsModified bool `json:"modified,omitempty"`
}

// String returns "revision 14 (2027-01-02 09:12:40 UTC, admin@ops1, commit 3f2a91c)".
func (o Origin) String() string {
	return fmt.Sprintf("revision %d (%s, %s%s)", o.Number, formatTime(o.Time), o.User, o.DescribeCommit())
}

// DescribeCommit returns ", commit 3f2a91c", or "".
func (o Origin) DescribeCommit() string {
	switch {
	case o.Commit == "":
		return ""
	case o.IsModified:
		return fmt.Sprintf(", commit %.7s with uncommitted changes", o.Commit)
	}
	return fmt.Sprintf(", commit %.7s", o.Commit)
}

func formatTime(t time.Time) string { return t.UTC().Format(time.DateTime) + " UTC" }

// Compare orders revisions, the oldest first. Runs on different hosts may have given out the same number.
func (o Origin) Compare(other Origin) int {
	return cmp.Or(cmp.Compare(o.Number, other.Number), o.Time.Compare(other.Time), cmp.Compare(o.ID, other.ID))
}

// hasSameDirectory ignores the user, since colleagues may share one checkout on a jump host.
func (o Origin) hasSameDirectory(other Origin) bool {
	machineOf := func(user string) string { return user[strings.LastIndex(user, "@")+1:] }
	return o.Directory == other.Directory && machineOf(o.User) == machineOf(other.User)
}

// Outcome is how the run of a revision has ended.
type Outcome string

// The outcomes.
const (
	Unfinished  Outcome = "unfinished" // it still runs, or has recorded no end
	Finished    Outcome = "finished"
	Failed      Outcome = "failed"
	Interrupted Outcome = "interrupted"
)

// Revision is a run that has applied other keys than the runs before it, or was of another release.
type Revision struct {
	Origin
	Limit string `json:"limit,omitempty"` // --limit, or the host of --local
	// FirstOn names the hosts that had no record to compare with.
	FirstOn []string           `json:"first_on,omitempty"`
	Changes []runner.KeyChange `json:"keys,omitempty"`
	Omitted int                `json:"omitted_keys,omitempty"`

	Outcome Outcome   `json:"outcome"`
	Ended   time.Time `json:"ended,omitzero"`
	// CompletedBy has repeated an unfinished revision with success, at the time Completed.
	CompletedBy string    `json:"completed_by,omitempty"`
	Completed   time.Time `json:"completed,omitzero"`

	Format release.Format `json:"format"`
}

// SetChanges stores as much of the changes as a log of years has room for.
func (r *Revision) SetChanges(changes []runner.KeyChange) {
	const maxChanges, maxHosts = 200, 20
	r.Changes, r.Omitted = nil, max(0, len(changes)-maxChanges)
	for _, c := range changes[:len(changes)-r.Omitted] {
		c.Hosts, c.Costs, c.Since = c.Hosts[:min(len(c.Hosts), maxHosts)], nil, 0
		r.Changes = append(r.Changes, abridge(c))
	}
}

// Log is a cluster's revisions, the oldest first.
type Log []Revision

// Merge returns the revisions of both logs. Of two copies of a revision it takes the one that knows more of its end.
func (l Log) Merge(other Log) Log {
	all := slices.Concat(l, other)
	slices.SortStableFunc(all, func(a, b Revision) int {
		return cmp.Or(a.Compare(b.Origin), b.Completed.Compare(a.Completed), b.Ended.Compare(a.Ended))
	})
	return slices.CompactFunc(all, func(a, b Revision) bool { return a.ID == b.ID })
}
