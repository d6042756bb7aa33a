package repo

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/internal/wal"
	"github.com/pgrun/pgrun/modules"
)

// Gap returns the first WAL segment that no repository has although later segments exist, or "" if there is no gap. It
// also returns when the preceding segment was archived. PostgreSQL treats a gap as the end of the archive, so a restore
// would silently stop there. The last argument is the timeline that the restore follows, or 0 for the newest.
func (s Stanza) Gap(ctx context.Context, r modules.Reader, c Client, from Backup, timeline int) (missing string, until time.Time, err error) {
	return s.GapBefore(ctx, r, c, from, timeline, Limit{})
}

// Limit is a recovery target, after which no WAL is needed. The zero value is the end of the archive.
type Limit struct {
	Time time.Time
	LSN  uint64
}

// GapBefore is like Gap, but lists no further once the WAL is complete up to the limit. It may still return a gap that
// lies shortly after the limit.
func (s Stanza) GapBefore(
	ctx context.Context, r modules.Reader, c Client, from Backup, timeline int, limit Limit,
) (missing string, until time.Time, err error) {
	if len(from.Archive.Start) != wal.NameLength {
		return "", until, fmt.Errorf("pgbackrest info has no WAL for the backup %s", from.Label)
	}
	a := s.openArchive(r, c, s.systemID(from.Database))
	if a.bits, err = s.readSegmentBits(ctx, a, from.Database); err != nil {
		return "", until, err
	}
	if err := a.listDir(ctx, ""); err != nil {
		return "", until, err
	}
	if err := a.findPath(ctx, from, timeline); err != nil {
		return "", until, err
	}
	first := a.segmentNumber(from.Archive.Start)
	number, there, err := a.findGap(ctx, first, limit)
	if !there {
		return "", until, err
	}
	if number > first {
		until, err = a.archivedAt(ctx, a.segmentName(number-1))
	}
	return a.segmentName(number), until, err
}

// Joins reports whether the archive has all WAL between an older and a newer backup, so that restores from both reach
// the same point. It refuses if either backup does not lead to the given timeline; 0 means the newest.
func (s Stanza) Joins(ctx context.Context, r modules.Reader, c Client, older, newer Backup, timeline int) (bool,
	error) {
	limit := Limit{LSN: Position(newer.LSN.Start)}
	if _, _, err := s.GapBefore(ctx, r, c, newer, timeline, limit); err != nil {
		return false, err
	}
	missing, _, err := s.GapBefore(ctx, r, c, older, timeline, limit)
	if err != nil {
		return false, err
	}
	return missing == "" || missing[8:] >= newer.Archive.Start[8:], nil
}

// batchSize is how many directories findGap lists before it checks whether it needs more.
const batchSize = 4 * parallelListings

// findGap returns the number of the earliest missing segment, searching from the given segment to the limit.
func (a *archive) findGap(ctx context.Context, next uint64, limit Limit) (number uint64, there bool, _ error) {
	dirs, first := a.selectDirs(next), next
	listing := StartListing(ctx, len(dirs))
	defer listing.Stop()
	for batch := range slices.Chunk(dirs, batchSize) {
		numbers, err := a.listNumbers(listing, batch)
		if err != nil {
			return 0, false, err
		}
		for _, number := range numbers {
			if number > next {
				return next, true, nil
			}
			next = max(next, number+1)
		}
		if next == first || len(batch) < batchSize {
			continue
		}
		isPast, err := a.isPastLimit(ctx, next-1, limit)
		if err != nil {
			return 0, false, err
		}
		if isPast {
			break
		}
	}
	return 0, false, nil
}

// selectDirs returns the listed directories from a segment on, in the order of their WAL.
func (a *archive) selectDirs(first uint64) []string {
	block := a.segmentName(first)[8:16]
	dirs := slices.DeleteFunc(slices.Clone(a.names), func(name string) bool {
		return !segmentDir.MatchString(name) || name[8:] < block
	})
	slices.SortFunc(dirs, func(a, b string) int { return cmp.Or(cmp.Compare(a[8:], b[8:]), cmp.Compare(a, b)) })
	return slices.Compact(dirs) // several repositories may list the same name
}

// listNumbers returns the sorted numbers of the directories' segments that a restore reads.
func (a *archive) listNumbers(listing *Listing, dirs []string) (numbers []uint64, _ error) {
	var mu sync.Mutex
	err := listing.ListEach(dirs, func(ctx context.Context, dir string) error {
		names, err := a.readDir(ctx, dir)
		mu.Lock()
		defer mu.Unlock()
		for _, name := range names {
			if number, isOnPath := a.numberOnPath(name); isOnPath {
				numbers = append(numbers, number)
			}
		}
		return err
	})
	slices.Sort(numbers)
	return numbers, err
}

// isPastLimit reports whether a segment begins, or was archived, after the limit.
func (a *archive) isPastLimit(ctx context.Context, number uint64, limit Limit) (bool, error) {
	if limit.Time.IsZero() {
		return limit.LSN != 0 && number<<a.bits > limit.LSN, nil
	}
	at, err := a.archivedAt(ctx, a.segmentName(number))
	return at.After(limit.Time), err
}

// segmentName returns the name of the segment with this number that a restore reads.
func (a *archive) segmentName(number uint64) string {
	return a.history.Segment(number, 1<<a.bits).String()
}

var (
	segmentFile = regexp.MustCompile(`^[0-9A-F]{24}-`)
	segmentDir  = regexp.MustCompile(`^[0-9A-F]{16}$`) // holds 4 GB of one timeline
)

// numberOnPath returns a segment's number, and whether the segment belongs to the target timeline's history.
func (a *archive) numberOnPath(name string) (uint64, bool) {
	if !segmentFile.MatchString(name) {
		return 0, false
	}
	number := a.segmentNumber(name)
	return number, a.segmentName(number) == name[:24]
}

// segmentNumber returns a segment's number, counted from the start of the WAL.
func (a *archive) segmentNumber(name string) uint64 { return wal.SegmentOf(name).Number(1 << a.bits) }

// systemID returns the system identifier of a cluster in a repository's history.
func (s Stanza) systemID(at Place) string {
	for _, known := range s.Systems {
		if known.Place == at {
			return known.Identifier.String()
		}
	}
	return ""
}

// Position returns an LSN as a number, or 0 if it is unknown.
func Position(lsn string) uint64 {
	position, _ := wal.ParseLSN(lsn)
	return uint64(position)
}

// maxReorderSeconds is how long a segment may still arrive in the archive after later segments have arrived.
const maxReorderSeconds = 600

// Missing counts the WAL segments that a repository lacks since its oldest backup and since its latest.
type Missing struct{ SinceOldest, SinceLast int64 }

// Missing counts the missing WAL segments in a single repository. It returns nil if there is no backup yet to count
// from. Its arguments are the JSON output of a recursive repo-ls of the archive, the time at which that listing
// started, and a function that reads a listed file.
func (s Stanza) Missing(list string, now time.Time, get func(file string) (string, error)) (*Missing, error) {
	if len(s.Archive) == 0 {
		return nil, nil
	}
	files, err := parseListing(list)
	if err != nil {
		return nil, err
	}
	current := s.Archive[len(s.Archive)-1]
	backups := slices.DeleteFunc(slices.Clone(s.Backups), func(b Backup) bool { return b.Database != current.Database })
	a, arrived := archive{bits: s.deriveSegmentBits(current.Database)}, arrivalTimes(files, current.ID, backups, now)
	if len(backups) == 0 || len(arrived) == 0 {
		return nil, nil
	}
	if a.bits == 0 {
		if a.bits, err = readHeaderBits(list, current.ID+"/", get); err != nil {
			return nil, err
		}
	}
	// Without the history file, a restore can follow only the newest timeline.
	newest := wal.TimelineOf(slices.Max(slices.Collect(maps.Keys(arrived))))
	file, text := current.ID+"/"+wal.HistoryName(newest), ""
	_, hasHistory := files[file]
	if hasHistory {
		var err error
		if text, err = get(file); err != nil {
			return nil, err
		}
	}
	if err := a.parseHistory(text, newest); err != nil {
		return nil, err
	}
	starts := a.startSegments(backups)
	if len(starts) > 0 {
		return &Missing{a.countMissing(starts[0], arrived, now), a.countMissing(starts[len(starts)-1], arrived, now)}, nil
	}
	if newest > 1 && !hasHistory {
		return nil, fmt.Errorf("history file %s is missing, and there is no backup on that timeline: run backup.yml", file)
	}
	return nil, nil
}

// arrivalTimes returns when each segment was archived. The time is 0 for a segment that should be there but is missing.
func arrivalTimes(files map[string]struct{ Time int64 }, id string, backups []Backup, now time.Time) map[string]int64 {
	arrived := map[string]int64{}
	for _, b := range backups {
		// A backup ends only when its last segment is archived. Without this entry, a loss of the newest WAL would go
		// unnoticed.
		if len(b.Archive.Stop) == wal.NameLength && b.Timestamp.Stop < now.Unix()-maxReorderSeconds {
			arrived[b.Archive.Stop] = 0
		}
	}
	for file, of := range files {
		parts := strings.Split(file, "/")
		if len(parts) == 3 && parts[0] == id && segmentDir.MatchString(parts[1]) && segmentFile.MatchString(parts[2]) {
			arrived[parts[2][:wal.NameLength]] = of.Time
		}
	}
	return arrived
}

// startSegments returns the first segments of the backups that lead to the newest timeline.
func (a *archive) startSegments(backups []Backup) (numbers []uint64) {
	for _, b := range backups {
		name := b.Archive.Start
		if len(name) != wal.NameLength {
			continue
		}
		if first, last, isOnPath := a.findSpan(wal.TimelineOf(name)); isOnPath &&
			first <= a.segmentNumber(name) && a.segmentNumber(name) <= last {
			numbers = append(numbers, a.segmentNumber(name))
		}
	}
	return numbers
}

// countMissing counts the missing segments, starting at segment number next. An arrival time in the future is caused by
// a wrong clock.
func (a *archive) countMissing(next uint64, arrived map[string]int64, now time.Time) (missing int64) {
	for _, name := range slices.Sorted(maps.Keys(arrived)) { // on one path, later timelines have later segments
		number := a.segmentNumber(name)
		if number < next || a.segmentName(number) != name {
			continue
		}
		if math.Abs(float64(now.Unix()-arrived[name])) > maxReorderSeconds {
			missing += int64(number - next)
		}
		if arrived[name] == 0 {
			missing++
		}
		next = number + 1
	}
	return missing
}
