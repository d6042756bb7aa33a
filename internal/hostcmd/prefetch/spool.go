// Package prefetch fetches the WAL segments that a recovery will ask for next, in parallel and in the background.
//
// The spool only ever answers with a segment. Whether one is missing, or a repository has failed, the caller finds out
// by asking the repositories itself. So a failure in this package costs only time.
//
// pgBackRest's own archive-async does not serve: its spool outlives the recovery, though it is not synced, and shares a
// lock with archive-push. A request waits for archive-timeout, whether or not the segment moves.
package prefetch

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

// Dir is the spool, relative to the data directory. There, a segment is delivered by a rename, each server has its own
// spool, and it is deleted with the data. pgBackRest would back up any other subdirectory of pg_wal.
const Dir = "pg_wal/archive_status/prefetch"

const (
	statePath = Dir + "/state"
	// PostgreSQL's recovery asks for these destinations, and pg_rewind or pgrun for others.
	segmentTarget, historyTarget = "pg_wal/RECOVERYXLOG", "pg_wal/RECOVERYHISTORY"

	minSegmentBytes = 1 << 20
	maxSpoolBytes   = 1 << 30
	// maxFetchTime marks a link as full. Parallel transfers would only delay the segment that is needed first.
	maxFetchTime = 10 * time.Second
	pollInterval = 5 * time.Millisecond
)

// Source is the archive that a recovery reads.
type Source struct {
	Stanza       string
	Repositories []int    // by preference
	Options      []string // for archive-get
}

// state is what one call of restore_command leaves for the next.
type state struct {
	Owner        [sha256.Size]byte // of the recovery and its Source
	Timeline     int64
	SegmentBytes int64
	Begin, Next  uint64 // the recovery has got these segments in a row, Next excluded
	First, End   uint64 // these were ordered from Repository, End excluded
	ResumeAt     uint64 // nothing is ordered before this segment
	Repository   int64
	Order        int64 // names the directory of the ordered segments, so that no earlier process writes there
	Batch        int64 // the process that fetches them, while it holds its lock
}

// Spool serves one call of restore_command, which runs in the data directory.
type Spool struct {
	source   Source
	name     string
	state    state
	isUsable bool
}

// Open returns the spool for a request. It empties the spool, unless the same startup process asks the same source for
// the next segment. After a restore, a rewind or a power cut, a file's name says nothing about its content.
//
// A recovery asks for a history file before it ends, so a primary has no spool.
func Open(source Source, name, to string) *Spool {
	s := &Spool{source: source, name: name}
	if to != segmentTarget && to != historyTarget {
		return s
	}
	text, _ := os.ReadFile(statePath)
	_, _ = binary.Decode(text, binary.LittleEndian, &s.state) // it stays zero
	recovery := IdentifyRecovery()
	owner := sha256.Sum256(fmt.Append(nil, recovery, source))
	if s.state.Owner != owner || s.nameOf(s.state.Next) != name {
		s.removeFiles()
		s.state = state{Owner: owner}
	}
	s.isUsable = recovery != "" && wal.IsSegment(name)
	return s
}

func (s *Spool) nameOf(number uint64) string {
	if s.state.SegmentBytes < minSegmentBytes {
		return ""
	}
	return wal.NewSegment(int(s.state.Timeline), number, s.state.SegmentBytes).String()
}

func (s *Spool) orderDir() string { return fmt.Sprint(Dir, "/", s.state.Order) }

// segmentDir returns where pgBackRest puts segments. Each gets its name when it is complete.
func (s *Spool) segmentDir() string { return s.orderDir() + "/archive/" + s.source.Stanza + "/in/" }

// IsOrderedFrom reports whether the requested segment was ordered from a repository.
func (s *Spool) IsOrderedFrom(repository int) bool {
	return s.state.Next < s.state.End && s.state.Repository == int64(repository)
}

// CountBytes returns the size of the spool, which grows while segments arrive.
func (s *Spool) CountBytes() (sum int64) {
	entries, _ := os.ReadDir(s.segmentDir())
	for _, e := range entries {
		if info, _ := e.Info(); info != nil {
			sum += info.Size()
		}
	}
	return sum
}

// Take delivers the requested segment, and orders more. It waits for one that is on its way until isOverdue, which is
// asked twice a second, says so.
//
// Gauge: isOverdue watches CountBytes.
func (s *Spool) Take(isOverdue func() bool) bool {
	if s.state.Next >= s.state.End {
		return false
	}
	file := s.segmentDir() + s.name
	for asked := time.Now(); !s.isComplete(file) && s.isFetching(); time.Sleep(pollInterval) {
		if time.Since(asked) < time.Second/2 {
			continue
		}
		if unix.Access(file+".error", unix.F_OK) == nil || isOverdue() {
			break
		}
		asked = time.Now()
	}
	if !s.isComplete(file) || os.Rename(file, segmentTarget) != nil {
		s.stopBatch()
		return false
	}
	s.state.Next++
	// An order that came short has met the archive's end, or a failure. One from a fallback runs out too, so that the
	// caller tries the preferred repository again.
	isFilled := s.state.Next == s.state.End || s.isComplete(s.segmentDir()+s.nameOf(s.state.End-1))
	if isFilled && s.state.Repository == int64(s.source.Repositories[0]) && !s.isFetching() {
		s.orderMore()
	}
	s.saveState()
	return true
}

func (s *Spool) isComplete(file string) bool {
	info, _ := os.Stat(file)
	return info != nil && info.Size() == s.state.SegmentBytes
}

// Follow notes that the caller has fetched the requested segment itself, and orders the next ones from that repository.
// It does so from the second segment in a row on, which spares a replica that keeps up with the archive.
func (s *Spool) Follow(repository int, took time.Duration) {
	info, _ := os.Stat(segmentTarget)
	if !s.isUsable || info == nil || info.Size() < minSegmentBytes {
		return
	}
	s.removeFiles()
	at, number := &s.state, wal.SegmentOf(s.name).Number(info.Size())
	if at.Next == 0 {
		at.Timeline, at.SegmentBytes, at.Begin = int64(wal.TimelineOf(s.name)), info.Size(), number
	}
	if number == at.First { // an order that brings nothing must not be repeated for each segment
		at.ResumeAt = max(at.ResumeAt, at.End)
	}
	at.Next, at.First, at.End = number+1, number+1, number+1
	at.Repository, at.Order = int64(repository), time.Now().UnixNano()
	if os.Mkdir(Dir, 0o700) != nil {
		return
	}
	if number > at.Begin && at.Next >= at.ResumeAt && took < maxFetchTime {
		s.orderMore()
	}
	s.saveState()
}

// orderMore fills the spool once it is half empty.
func (s *Spool) orderMore() {
	var disk unix.Statfs_t
	if unix.Statfs(Dir, &disk) != nil {
		return
	}
	at := &s.state
	window := chooseWindow(at.Next-at.Begin, uint64(at.SegmentBytes), disk.Bavail*uint64(disk.Bsize))
	if window < 2 || at.End-at.Next > window/2 {
		return
	}
	var names []string
	for number := at.End; number < at.Next+window; number++ {
		names = append(names, s.nameOf(number))
	}
	if s.startBatch(names) == nil {
		at.End = at.Next + window
	}
}

// chooseWindow returns how many segments the spool may hold. It grows with those replayed, so that a short recovery
// fetches little beyond its target.
func chooseWindow(replayed, segmentBytes, freeBytes uint64) uint64 {
	return min(8*replayed, min(maxSpoolBytes, freeBytes/4)/segmentBytes)
}

func (s *Spool) saveState() {
	// Overwritten in place, since ext4 flushes a file that was truncated or replaced.
	f, err := os.OpenFile(statePath, os.O_WRONLY|os.O_CREATE, 0o600)
	if err == nil {
		defer f.Close()
		err = binary.Write(f, binary.LittleEndian, s.state)
	}
	if err != nil {
		s.removeFiles()
	}
}

// Discard deletes the spool of a recovery that does not get the requested segment. It then streams, or ends.
func (s *Spool) Discard() {
	if s.isUsable {
		s.removeFiles()
	}
}

func (s *Spool) removeFiles() {
	s.stopBatch()
	_ = os.RemoveAll(Dir) // what is left belongs to no later order
}
