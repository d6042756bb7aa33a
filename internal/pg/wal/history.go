package wal

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// HistoryName returns the name of a timeline's history file.
func HistoryName(timeline int) string { return fmt.Sprintf("%08X.history", timeline) }

// IsHistory reports whether a name is that of a history file.
func IsHistory(name string) bool { return name == HistoryName(TimelineOf(name)) }

// SkippedHistory is the history file of a timeline number that a promotion has skipped. PostgreSQL finds the newest
// timeline by counting up to the first missing file, so every number needs one.
const SkippedHistory = "# pgrun has skipped this timeline, since another member may have begun it\n"

// History is a timeline with its ancestors.
type History struct {
	Timeline  int
	Ancestors []Ancestor // oldest first; the first timeline has none
}

// Ancestor is a timeline, and the location at which the next one of a history branched off.
type Ancestor struct {
	Timeline int
	End      LSN
}

// ParseHistory reads a timeline's history file. Like PostgreSQL, it skips empty lines and comments. The error names the
// first line that it cannot read, and the history then has all others.
func ParseHistory(timeline int, text string) (h History, err error) {
	h.Timeline = timeline
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) == 0 || fields[0][0] == '#' {
			continue
		}
		if ancestor, isValid := parseAncestor(fields); isValid {
			h.Ancestors = append(h.Ancestors, ancestor)
			continue
		}
		err = cmp.Or(err, fmt.Errorf("history file %s is damaged: the line %.80q lacks a timeline or its end",
			HistoryName(timeline), strings.TrimSpace(line)))
	}
	return h, err
}

func parseAncestor(fields []string) (a Ancestor, isValid bool) {
	if len(fields) < 2 {
		return a, false
	}
	timeline, err := strconv.ParseUint(fields[0], 10, 32)
	if err != nil {
		return a, false
	}
	end, err := ParseLSN(fields[1])
	return Ancestor{Timeline: int(timeline), End: end}, err == nil
}

// Start returns the location at which the timeline branched off, or 0 if it has no ancestor.
func (h History) Start() LSN {
	if len(h.Ancestors) == 0 {
		return 0
	}
	return h.Ancestors[len(h.Ancestors)-1].End
}

// Segment returns the segment with a number that a recovery along the history reads. One that contains a switch is
// read from the later timeline, whose copy also has the WAL before the switch.
func (h History) Segment(number uint64, size int64) Segment {
	timeline := h.Timeline
	// Newest first, as in PostgreSQL: after a recovery to an early target, a timeline may begin before its parent did.
	for _, a := range slices.Backward(h.Ancestors) {
		if a.End.SegmentNumber(size) <= number {
			break
		}
		timeline = a.Timeline
	}
	return NewSegment(timeline, number, size)
}

// IsInherited reports whether a segment is of an ancestor, and was complete before that timeline ended.
func (h History) IsInherited(s Segment, size int64) bool {
	return slices.ContainsFunc(h.Ancestors, func(a Ancestor) bool {
		return a.Timeline == s.Timeline && s.Number(size) < a.End.SegmentNumber(size)
	})
}
