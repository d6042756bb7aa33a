package walindex

import (
	"cmp"
	"slices"
)

// Range is a series of segments without a hole.
type Range struct {
	First, Last uint64
	Earliest    int64 // when any of them first arrived, in seconds since 1970
	Until       int64 // when the segment Last arrived
}

// Ranges are in the order of their WAL, with a hole between any two.
type Ranges []Range

// Join returns the segments of both, which may be in any order and may overlap.
func (has Ranges) Join(more Ranges) (joined Ranges) {
	all := slices.Concat(has, more)
	slices.SortFunc(all, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	for _, next := range all {
		if len(joined) == 0 || next.First > joined[len(joined)-1].Last+1 {
			joined = append(joined, next)
			continue
		}
		last := &joined[len(joined)-1]
		last.Earliest = min(last.Earliest, next.Earliest)
		if next.Last > last.Last || next.Last == last.Last && next.Until < last.Until {
			last.Last, last.Until = next.Last, next.Until
		}
	}
	return joined
}

// FindHole returns the first missing segment from start on. If that is not start, until is when the one before arrived.
func (has Ranges) FindHole(start uint64) (hole uint64, until int64) {
	for _, r := range has {
		if r.First <= start && start <= r.Last {
			return r.Last + 1, r.Until
		}
	}
	return start, 0
}

// Contains reports whether a segment is there.
func (has Ranges) Contains(number uint64) bool {
	hole, _ := has.FindHole(number)
	return hole > number
}

// HasLater reports whether a segment after the hole arrived before a time.
func (has Ranges) HasLater(hole uint64, before int64) bool {
	return slices.ContainsFunc(has, func(r Range) bool { return r.First > hole && r.Earliest < before })
}
