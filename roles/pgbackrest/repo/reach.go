package repo

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/wal"
	"github.com/pgrun/pgrun/modules"
)

// Reach is how far a restore from one repository gets along the newest timeline.
type Reach struct {
	Until   time.Time // zero if no backup can be restored
	Missing string    // the WAL segment that keeps the restore from the end of the archive, or ""
}

// ReadReach returns how far a restore gets. Unlike ReadPeriods, it lists the WAL only from the newest backup on, as
// long as that backup can be restored.
func (s Stanza) ReadReach(ctx context.Context, r modules.Reader, c Client, number int) (Reach, error) {
	periods, err := s.readLastPeriods(ctx, r, c, number)
	if err != nil {
		return Reach{}, err
	}
	if reach := reachOf(periods); !reach.Until.IsZero() {
		return reach, nil
	}
	periods, err = s.ReadPeriods(ctx, r, c, number)
	return reachOf(periods), err
}

func reachOf(periods []Period) (reach Reach) {
	for _, p := range periods {
		if reach.Missing = p.Missing; p.Missing == "" {
			reach.Until = time.Unix(p.Until, 0)
		}
	}
	return reach
}

// readLastPeriods is ReadPeriods for the newest backup alone.
func (s Stanza) readLastPeriods(ctx context.Context, r modules.Reader, c Client, number int) ([]Period, error) {
	a, began := s.openRepository(r, c, number), time.Now().Unix()
	backups, err := a.keepPresent(ctx, s.CurrentBackups(number))
	if len(backups) == 0 {
		return nil, err
	}
	last := backups[len(backups)-1]
	if a.bits, err = s.readSegmentBits(ctx, a, last.Database); err != nil {
		return nil, err
	}
	if a.names = dirsBetween(last.Archive.Start, s.newestSegment(last.Database)); a.names != nil {
		err = a.parseHistory("", wal.TimelineOf(last.Archive.Start))
	} else {
		err = a.listNewestPath(ctx, number, last)
	}
	if err != nil {
		return nil, err
	}
	a.names = slices.DeleteFunc(a.names, func(name string) bool {
		return !segmentDir.MatchString(name) || name[:8] < last.Archive.Start[:8] || name[8:] < last.Archive.Start[8:16]
	})
	return a.listPeriods(ctx, number, []Backup{last}, began)
}

// listPeriods lists the WAL, and returns the periods once it is known whether a hole after the newest backup stays.
func (a *archive) listPeriods(ctx context.Context, number int, backups []Backup, now int64) ([]Period, error) {
	arrived, err := a.listArrivals(ctx, number)
	if err != nil {
		return nil, err
	}
	hole, _ := arrived.findHole(a.segmentNumber(backups[len(backups)-1].Archive.Start))
	isLost, err := a.awaitSegment(ctx, number, hole, arrived)
	if !isLost {
		return a.findPeriods(backups, arrived, now), err
	}
	periods := a.findPeriods(backups, arrived, math.MaxInt64) // nothing is in flight any more
	for i, p := range periods {
		if p.Until == math.MaxInt64 {
			periods[i].Until = max(p.From, now)
		}
	}
	return periods, nil
}

// awaitSegment reports whether a segment is lost although later ones have arrived. If they have only just arrived, the
// segment may be in flight, so it waits until that is known. It adds what arrives meanwhile to arrived.
//
// Bounded: by inFlightSeconds.
func (a *archive) awaitSegment(ctx context.Context, number int, hole uint64, arrived arrivals) (bool, error) {
	if !arrived.hasLater(hole, math.MaxInt64) {
		return false, nil
	}
	a.names = []string{a.segmentName(hole)[:16]}
	for end := time.Now().Add(inFlightSeconds * time.Second); arrived[hole] == 0; {
		if arrived.hasLater(hole, time.Now().Unix()-inFlightSeconds) || time.Now().After(end) { // clocks may differ
			return true, nil
		}
		if err := modules.Pause(ctx, 300*time.Millisecond); err != nil {
			return false, err
		}
		more, err := a.listArrivals(ctx, number)
		if err != nil {
			return false, err
		}
		maps.Copy(arrived, more)
	}
	return false, nil
}

// openRepository returns the archive of the cluster that one repository currently archives.
func (s Stanza) openRepository(r Querier, c Client, number int) archive {
	a := s.openArchive(r, c, s.Current(number))
	maps.DeleteFunc(a.dirs, func(other int, _ string) bool { return other != number })
	return a
}

// newestSegment returns the name of the last segment in an archive, or "".
func (s Stanza) newestSegment(of Place) string {
	for _, known := range s.Archive {
		if known.Database == of {
			return known.Max
		}
	}
	return ""
}

// NewestSegmentOf returns the last segment that any repository has of the cluster with a system identifier, or "".
func (s Stanza) NewestSegmentOf(system string) (name string) {
	for _, known := range s.Archive {
		if s.systemID(known.Database) == system {
			name = max(name, known.Max)
		}
	}
	return name
}

// IsBehind reports whether a repository's archive ends before the last complete segment of a server that writes at a
// position, or on an earlier timeline. The rest may be on its way, or may have gone elsewhere.
func (s Stanza) IsBehind(ctx context.Context, r modules.Reader, c Client, number, timeline int, at uint64) (bool,
	error) {
	last, _ := s.Last(number)
	newest := s.newestSegment(last.Database)
	if len(newest) != wal.NameLength {
		return true, nil
	}
	if on := wal.TimelineOf(newest); on != timeline {
		return on < timeline, nil
	}
	a := s.openRepository(r, c, number)
	var err error
	if a.bits, err = s.readSegmentBits(ctx, a, last.Database); err != nil {
		return false, err
	}
	return a.segmentNumber(newest)+1 < at>>a.bits, nil
}

// maxGuessedDirs limits dirsBetween, since a stray file may have any name.
const maxGuessedDirs = 64

// dirsBetween returns the directories from one segment to another of the same timeline, which saves two commands. It
// returns nil if the archive must be listed to know them.
func dirsBetween(first, last string) (dirs []string) {
	from, to := wal.SegmentOf(first), wal.SegmentOf(last)
	if !wal.IsSegment(last) || from.Timeline != to.Timeline || to.Block-from.Block >= maxGuessedDirs {
		return nil
	}
	for i := range to.Block - from.Block + 1 {
		dirs = append(dirs, wal.Segment{Timeline: from.Timeline, Block: from.Block + i}.Dir())
	}
	return dirs
}
