// Package walindex finds which WAL a pgBackRest archive has, with few listings and little memory. It keeps ranges of
// segments instead of their names, and remembers the directories that were complete.
package walindex

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

// Files are the entries of a directory, by name.
type Files map[string]File

// File has a size in bytes, and the time of its arrival in seconds since 1970.
type File struct{ Size, Time int64 }

// ParseFiles returns the complete files in the JSON output of repo-ls.
func ParseFiles(text string) (files Files, err error) {
	if err := json.Unmarshal([]byte(text), &files); err != nil {
		return nil, fmt.Errorf("pgbackrest repo-ls: %w", err)
	}
	maps.DeleteFunc(files, func(name string, _ File) bool { return IsTemporary(name) })
	return files, nil
}

// IsTemporary reports whether a file is still being written. On a full disk it stays, empty, and each further attempt
// renews its time.
func IsTemporary(name string) bool { return strings.HasSuffix(name, ".pgbackrest.tmp") }

// IsSegment reports whether a file is a whole segment. A checksum follows the segment's name.
func IsSegment(name string) bool {
	segment, _, hasChecksum := strings.Cut(name, "-")
	return hasChecksum && wal.IsSegment(segment)
}

// IsDir reports whether a name is that of a directory, which holds 4 GB of one timeline.
func IsDir(name string) bool { return wal.IsSegment(firstIn(name)) }

func firstIn(dir string) string { return dir + "00000000" }

// Path is the WAL that a restore to one timeline reads. Its segments are numbered from the start of the WAL.
type Path struct {
	History wal.History
	Bits    int // log2 of the segment size
}

// SegmentName returns the name of the segment with a number.
func (p Path) SegmentName(number uint64) string { return p.History.Segment(number, 1<<p.Bits).String() }

// SegmentNumber returns the number of the segment with a name.
func (p Path) SegmentNumber(name string) uint64 { return wal.SegmentOf(name).Number(1 << p.Bits) }

// FindSpan returns the segments in which a timeline begins and ends.
func (p Path) FindSpan(timeline int) (first, last uint64, isOnPath bool) {
	for _, ancestor := range p.History.Ancestors {
		if last = ancestor.End.SegmentNumber(1 << p.Bits); ancestor.Timeline == timeline {
			return first, last, true
		}
		first = last
	}
	return first, math.MaxUint64, timeline == p.History.Timeline
}

// CanStartAt reports whether a backup that begins in a segment leads to the path's timeline.
func (p Path) CanStartAt(name string) bool {
	first, last, isOnPath := p.FindSpan(wal.TimelineOf(name))
	return wal.IsSegment(name) && isOnPath && first <= p.SegmentNumber(name) && p.SegmentNumber(name) <= last
}

func (p Path) hasSegment(timeline int, number uint64) bool {
	return p.History.Segment(number, 1<<p.Bits).Timeline == timeline
}

// findBounds returns the first and last segment that a directory can hold.
func (p Path) findBounds(dir string) (first, last uint64) {
	first = p.SegmentNumber(firstIn(dir))
	return first, first + 1<<(32-p.Bits) - 1
}

// SelectDirs returns those of an archive's entries that hold the path from a segment on, in the order of their WAL.
func (p Path) SelectDirs(names []string, from uint64) []string {
	dirs := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		first, last := p.findBounds(name)
		begin, end, isOnPath := p.FindSpan(wal.TimelineOf(name))
		return !IsDir(name) || !isOnPath || last < max(begin, from) || first > end
	})
	slices.SortFunc(dirs, func(a, b string) int { return cmp.Or(cmp.Compare(a[8:], b[8:]), cmp.Compare(a, b)) })
	return slices.Compact(dirs) // several repositories may list the same name
}

// findRanges returns the path's segments among a directory's files.
func (p Path) findRanges(dir string, files Files) Ranges {
	found, timeline := make(Ranges, 0, len(files)), wal.TimelineOf(dir)
	for name, file := range files {
		if n := p.SegmentNumber(name); IsSegment(name) && strings.HasPrefix(name, dir) && p.hasSegment(timeline, n) {
			found = append(found, Range{First: n, Last: n, Earliest: file.Time, Until: file.Time})
		}
	}
	return found.Join(nil)
}

func (p Path) isComplete(dir string, has Ranges) bool {
	first, last := p.findBounds(dir)
	return len(has) == 1 && has[0].First == first && has[0].Last == last
}
