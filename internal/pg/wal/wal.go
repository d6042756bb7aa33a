// Package wal has the types of PostgreSQL's write-ahead log: locations, segments and timeline histories.
//
// A size is that of a cluster's segments in bytes, which is a power of two. A segment's number counts from the start of
// the WAL, and is the same on all timelines.
package wal

import (
	"fmt"
	"strconv"
	"strings"
)

// LSN is a location in the WAL. The zero value means no location.
type LSN uint64

// ParseLSN reads a location such as 0/13000028.
func ParseLSN(text string) (LSN, error) {
	var lsn LSN
	high, low, _ := strings.Cut(text, "/")
	for _, half := range []string{high, low} {
		n, err := strconv.ParseUint(half, 16, 32)
		if err != nil {
			return 0, fmt.Errorf("%q is not a WAL location such as 0/13000028", text)
		}
		lsn = lsn<<32 | LSN(n)
	}
	return lsn, nil
}

func (l LSN) String() string { return fmt.Sprintf("%X/%X", uint32(l>>32), uint32(l)) }

// SegmentNumber returns the number of the segment that contains the location.
func (l LSN) SegmentNumber(size int64) uint64 { return uint64(l) / uint64(size) }

// SegmentStart returns the location at which the segment with a number begins.
func SegmentStart(number uint64, size int64) LSN { return LSN(number * uint64(size)) }

// NameLength is the length of a segment's name.
const NameLength = 24

// Segment is the three numbers in a segment's name.
type Segment struct {
	Timeline int
	Block    uint32 // counts 4 GB of WAL
	Index    uint32 // within the block
}

// NewSegment returns the segment with a number on a timeline.
func NewSegment(timeline int, number uint64, size int64) Segment {
	start := SegmentStart(number, size)
	return Segment{Timeline: timeline, Block: uint32(start >> 32), Index: uint32(start) / uint32(size)}
}

// IsSegment reports whether a name is that of a segment, without a suffix.
func IsSegment(name string) bool { return len(name) == NameLength && isHex(name) }

// SegmentOf returns the segment with which a name begins, such as that of a partial or an archived file. The numbers
// that the name lacks are 0.
func SegmentOf(name string) Segment {
	return Segment{Timeline: TimelineOf(name), Block: parseField(name, 1), Index: parseField(name, 2)}
}

// TimelineOf returns the timeline with which the name of a segment or history file begins, or 0.
func TimelineOf(name string) int { return int(parseField(name, 0)) }

func parseField(name string, i int) uint32 {
	end := 8 * (i + 1)
	if len(name) < end || !isHex(name[:end]) {
		return 0
	}
	n, _ := strconv.ParseUint(name[end-8:end], 16, 32) // the digits are checked
	return uint32(n)
}

func isHex(digits string) bool { return strings.Trim(digits, "0123456789ABCDEF") == "" }

func (s Segment) String() string { return fmt.Sprintf("%08X%08X%08X", s.Timeline, s.Block, s.Index) }

// Dir returns the name of the segment's directory in a pgBackRest archive.
func (s Segment) Dir() string { return fmt.Sprintf("%08X%08X", s.Timeline, s.Block) }

// Start returns the location at which the segment begins.
func (s Segment) Start(size int64) LSN { return LSN(s.Block)<<32 + SegmentStart(uint64(s.Index), size) }

// Number returns the segment's number.
func (s Segment) Number(size int64) uint64 { return s.Start(size).SegmentNumber(size) }
