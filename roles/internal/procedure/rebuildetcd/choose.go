package rebuildetcd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/roles/internal/state/rebuildstate"
	"github.com/pgrun/pgrun/runner"
)

// position is what a stopped member has on disk. Each run writes it anew.
type position struct {
	Host string `json:"host"`
	// System is the system identifier. It is "" for a member without data.
	System string `json:"system,omitempty"`
	// History ends with the timeline of the member's last complete WAL record, and Last is where that record begins.
	History wal.History `json:"history"`
	Last    wal.LSN     `json:"last"`
	// Obstacle is why the member cannot become the leader, or "".
	Obstacle   string `json:"obstacle,omitempty"`
	WasPrimary bool   `json:"was_primary,omitempty"`
	Priority   int    `json:"priority,omitempty"` // the tag failover_priority

	Format release.Format `json:"format"`
}

func (p position) String() string {
	return fmt.Sprintf("%s is at %s on timeline %d", p.Host, p.Last, p.History.Timeline)
}

// contains reports whether p has every WAL record that other has. A timeline's number proves nothing by itself, since
// two promotions can choose the same one.
func (p position) contains(other position) bool {
	own, shared := p.History.Ancestors, other.History.Ancestors
	if p.System != other.System || len(own) < len(shared) || !slices.Equal(own[:len(shared)], shared) {
		return false
	}
	if len(own) == len(shared) {
		return p.History.Timeline == other.History.Timeline && other.Last <= p.Last
	}
	// After a recovery to an early target, a timeline may begin before its parent did.
	endsEarlier := func(a wal.Ancestor) bool { return a.End <= other.Last }
	return own[len(shared)].Timeline == other.History.Timeline && !slices.ContainsFunc(own[len(shared):], endsEarlier)
}

// chooseLeader returns a member that can become the leader and has all WAL of all others. If there is none, commits
// would be lost, so the operator must name the members to give up: without has those named so far. The result is zero
// if no member has data.
func chooseLeader(positions []position, without []string) (position, error) {
	members := slices.DeleteFunc(slices.Clone(positions), func(p position) bool {
		return p.System == "" || slices.Contains(without, p.Host)
	})
	if len(members) == 0 {
		if slices.ContainsFunc(positions, func(p position) bool { return p.System != "" }) {
			return position{}, runner.Refusing("-e without names every member that has data").
				Next("name only the members whose data does not count")
		}
		return position{}, nil
	}
	slices.SortStableFunc(members, compareNewestFirst)
	first := slices.IndexFunc(members, func(p position) bool { return p.Obstacle == "" })
	if first < 0 {
		return position{}, runner.Refusing("no member can become the leader").Because("%s", describe(members)).
			Next("repair one of them, and run %s", rebuildstate.Command(without...))
	}
	if len(listUncovered(members[first], members)) > 0 {
		return position{}, refuseLoss(members, without)
	}
	return members[first], nil
}

func compareNewestFirst(a, b position) int {
	rank := map[bool]int{true: 1}
	return cmp.Or(cmp.Compare(b.History.Timeline, a.History.Timeline), cmp.Compare(b.Last, a.Last),
		cmp.Compare(rank[b.WasPrimary], rank[a.WasPrimary]), cmp.Compare(b.Priority, a.Priority))
}

// listUncovered returns the members that have WAL which leader lacks.
func listUncovered(leader position, members []position) (names []string) {
	for _, p := range members {
		if !leader.contains(p) {
			names = append(names, p.Host)
		}
	}
	return names
}

// refuseLoss offers each history that could be kept, the newest first.
func refuseLoss(members []position, without []string) error {
	refusal := runner.Refusing("no member that can become the leader has the WAL of all others").
		Because("%s. A former leader has such WAL after a failover, until it is rewound", describe(members))
	var offered []position
	for _, p := range members {
		if p.Obstacle != "" || slices.ContainsFunc(offered, func(o position) bool { return o.contains(p) }) {
			continue
		}
		lost, or := listUncovered(p, members), ""
		if len(offered) > 0 {
			or = "or, "
		}
		offered = append(offered, p)
		refusal = refusal.Next("%sto continue with %s, and give up the commits that only %s has, run %s", or, p.Host,
			strings.Join(lost, " or "), rebuildstate.Command(slices.Concat(without, lost)...))
	}
	return refusal
}

func describe(members []position) string {
	var parts []string
	for _, p := range members {
		part := p.String()
		if p.System != members[0].System {
			part += " of another database system (" + p.System + ")"
		}
		if p.Obstacle != "" {
			part += ", but " + p.Obstacle
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, "; ")
}
