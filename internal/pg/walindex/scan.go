package walindex

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

const (
	// maxReorder is how long a segment may still arrive in the archive after later segments have arrived.
	maxReorder = 10 * time.Minute
	// rounds is how many hourly scans share the work of listing everything again. It leaves a margin before maxAge.
	rounds = 22
	// minRelisted lets each scan list an archive of up to 256 GB completely.
	minRelisted = 64
	// savedEvery is the number of listings after which the index is saved, in case the scan is killed.
	savedEvery = 1024
)

// Backup is the WAL that a backup needs.
type Backup struct {
	Start, Stop string // segments
	LSN         string // of the start
	End         time.Time
}

// Missing counts the segments that an archive lacks since its oldest backup and since its latest.
type Missing struct{ SinceOldest, SinceLast int64 }

// Scan checks the whole archive in one repository, along its newest timeline.
type Scan struct {
	Began    time.Time
	ReadDir  ReadDir
	ReadFile func(name string) (string, error)
	// ReadBackups returns the archive's backups, oldest first.
	ReadBackups func() ([]Backup, error)
	Modified    func(dir string) int64 // see Lister
	Index       *Index                 // of the last scan
	Save        func(*Index)
}

// CountMissing returns nil if there is no backup yet to count from.
func (s Scan) CountMissing(ctx context.Context) (*Missing, error) {
	backups, err := s.ReadBackups()
	if len(backups) == 0 {
		return nil, err
	}
	top, err := s.ReadDir(ctx, "")
	if err != nil {
		return nil, err
	}
	names := slices.Sorted(maps.Keys(top))
	p, err := s.findPath(ctx, names, backups)
	if p == nil {
		return nil, err
	}
	has, err := s.listDirs(ctx, *p, p.SelectDirs(names, 0))
	if err != nil {
		return nil, err
	}
	// WAL that has expired during the listing is older than the oldest backup now.
	if backups, err = s.ReadBackups(); err != nil {
		return nil, err
	}
	backups = slices.DeleteFunc(slices.Clone(backups), func(b Backup) bool { return !p.CanStartAt(b.Start) })
	if len(backups) > 0 {
		count := func(from Backup) int64 { return s.countHoles(has, p.SegmentNumber(from.Start), s.findEnd(*p, backups)) }
		return &Missing{SinceOldest: count(backups[0]), SinceLast: count(backups[len(backups)-1])}, nil
	}
	if file := wal.HistoryName(p.History.Timeline); p.History.Timeline > 1 && !slices.Contains(names, file) {
		return nil, fmt.Errorf("history file %s is missing, and there is no backup on that timeline: run backup.yml", file)
	}
	return nil, nil
}

// findPath returns nil if the archive need not have any WAL yet. Without its history file, the newest timeline is the
// whole path.
func (s Scan) findPath(ctx context.Context, names []string, backups []Backup) (_ *Path, err error) {
	dirs := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !IsDir(name) })
	var newest int
	for _, name := range slices.Concat(dirs, s.listStops(backups)) {
		newest = max(newest, wal.TimelineOf(name))
	}
	if newest == 0 {
		return nil, nil
	}
	var p Path
	if p.Bits, err = s.readBits(ctx, dirs, backups); err != nil {
		return nil, err
	}
	var text string
	if slices.Contains(names, wal.HistoryName(newest)) {
		if text, err = s.ReadFile(wal.HistoryName(newest)); err != nil {
			return nil, err
		}
	}
	if p.History, err = wal.ParseHistory(newest, text); err != nil {
		return nil, err
	}
	return &p, nil
}

func (s Scan) readBits(ctx context.Context, dirs []string, backups []Backup) (int, error) {
	if known := DeriveBits(backups); known != 0 {
		return known, nil
	}
	for _, dir := range slices.Backward(dirs) {
		files, err := s.ReadDir(ctx, dir)
		if err != nil {
			return 0, err
		}
		if findSmallest(files) != "" {
			return ReadBits(files, func(name string) (string, error) { return s.ReadFile(dir + "/" + name) })
		}
	}
	return 0, errUnknownSize
}

// listDirs begins with the newest WAL: the status needs it first, and its holes are judged by the scan's start.
func (s Scan) listDirs(ctx context.Context, p Path, dirs []string) (has Ranges, _ error) {
	slices.Reverse(dirs)
	kept, due := s.planListings(dirs)
	l := Lister{Path: p, Index: kept, Repositories: []ReadDir{s.ReadDir}, Modified: s.Modified}
	defer s.Save(kept)
	unsaved := 0
	for batch := range slices.Chunk(dirs, savedEvery/4) {
		for _, dir := range batch {
			if _, isKnown := kept.lookup(dir); !isKnown || due[dirKey(dir)] {
				kept.Forget(dir)
				unsaved++
			}
		}
		more, err := l.List(ctx, batch)
		if err != nil {
			return nil, err
		}
		if has = has.Join(more); unsaved >= savedEvery {
			s.Save(kept)
			unsaved = 0
		}
	}
	return has, nil
}

// planListings returns the index without the directories that are gone, and those whose turn it is to be listed again.
func (s Scan) planListings(dirs []string) (kept *Index, due map[uint64]bool) {
	kept, due = &Index{}, map[uint64]bool{}
	var entries []entry
	for _, dir := range dirs {
		if e, isValid := s.Index.lookup(dir); isValid {
			entries = append(entries, e)
			kept.remember(e)
		}
	}
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(a.Listed, b.Listed) })
	for i, e := range entries {
		due[e.Dir] = i < max(minRelisted, len(entries)/rounds+1) || e.Listed < s.Began.Add(-rounds*time.Hour).Unix()
	}
	return kept, due
}

// listStops returns the segments that must be there, since a backup ends only when its last segment is archived.
// Without them, a loss of the newest WAL would go unnoticed.
func (s Scan) listStops(backups []Backup) (names []string) {
	for _, b := range backups {
		if wal.IsSegment(b.Stop) && s.Began.Sub(b.End) > maxReorder {
			names = append(names, b.Stop)
		}
	}
	return names
}

// findEnd returns the first segment that may not have been archived yet.
func (s Scan) findEnd(p Path, backups []Backup) (end uint64) {
	for _, name := range s.listStops(backups) {
		if number := p.SegmentNumber(name); p.SegmentName(number) == name {
			end = max(end, number+1)
		}
	}
	return end
}

// countHoles counts the missing segments from next on. From end on, those that may be on their way do not count. An
// arrival in the future is caused by a wrong clock.
func (s Scan) countHoles(has Ranges, next, end uint64) (missing int64) {
	for _, r := range has {
		until := r.First
		if s.Began.Sub(time.Unix(r.Earliest, 0)).Abs() <= maxReorder {
			until = min(until, end)
		}
		missing += int64(max(until, next) - next)
		next = max(next, r.Last+1)
	}
	return missing + int64(max(end, next)-next)
}
