package repo

import (
	"context"
	"maps"
	"math"
	"time"

	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/pg/walindex"
	"github.com/pgrun/pgrun/modules"
)

// Reach is how far a restore from one repository gets along the newest timeline.
type Reach struct {
	Until   time.Time // zero if no backup can be restored
	Missing string    // the WAL segment that keeps the restore from the end of the archive, or ""
}

// ReadReach returns how far a restore gets. Unlike ReadPeriods, it lists the WAL only from the newest backup on, as
// long as that backup can be restored, and relies on what this host's hourly scan has found complete.
func (s Stanza) ReadReach(ctx context.Context, r modules.Reader, c Client, number int) (Reach, error) {
	c = c.ForReport()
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
	if a.Bits, err = s.readSegmentBits(ctx, a, last.Database); err != nil {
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
	start := a.SegmentNumber(last.Archive.Start)
	dirs := a.SelectDirs(a.names, start)
	l := s.chooseLister(ctx, r, a, number, dirs)
	l.IsEnough = func(has walindex.Ranges) bool {
		hole, _ := has.FindHole(start)
		return has.HasLater(hole, began-inFlightSeconds)
	}
	arrived, err := l.List(ctx, dirs)
	if err != nil {
		return nil, err
	}
	return a.settlePeriods(ctx, []Backup{last}, arrived, began)
}

// newestDirs is how many directories a report lists, whatever the scan has found.
const newestDirs = 4

// chooseLister returns a lister for directories of one repository, with the scan's index if the client trusts it.
func (s Stanza) chooseLister(ctx context.Context, r modules.Reader, a archive, number int, dirs []string,
) walindex.Lister {
	if !a.client.trustsScan {
		return a.newLister(ctx)
	}
	l := a.newLister(walindex.Afresh(ctx))
	if len(dirs) <= newestDirs {
		return l
	}
	// If either file cannot be read, the index is empty, and everything is listed.
	config, _ := r.ReadFile(ctx, a.client.Config(), 0)
	store := walindex.NewStore(a.client.Dir(), string(config), number, a.dirs[number], s.Current(number))
	content, _ := r.ReadFile(ctx, store.File, modules.MaxFile)
	l.Index = store.Decode(content)
	l.Index.Forget(dirs[len(dirs)-newestDirs:]...)
	if store.Local != "" {
		l.Modified = func(dir string) int64 {
			if file, _ := r.Lstat(ctx, store.Local+"/"+dir); file != nil {
				return file.ModTime.UnixNano()
			}
			return 0
		}
	}
	return l
}

// settlePeriods returns the periods once it is known whether a hole after the newest backup stays.
func (a *archive) settlePeriods(ctx context.Context, backups []Backup, arrived walindex.Ranges, now int64,
) ([]Period, error) {
	hole, _ := arrived.FindHole(a.SegmentNumber(backups[len(backups)-1].Archive.Start))
	isLost, err := a.awaitSegment(ctx, hole, &arrived)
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
func (a *archive) awaitSegment(ctx context.Context, hole uint64, arrived *walindex.Ranges) (bool, error) {
	if !arrived.HasLater(hole, math.MaxInt64) {
		return false, nil
	}
	for end := time.Now().Add(inFlightSeconds * time.Second); !arrived.Contains(hole); {
		if arrived.HasLater(hole, time.Now().Unix()-inFlightSeconds) || time.Now().After(end) { // clocks may differ
			return true, nil
		}
		if err := modules.Pause(ctx, 300*time.Millisecond); err != nil {
			return false, err
		}
		more, err := a.newLister(walindex.Afresh(ctx)).List(ctx, []string{a.SegmentName(hole)[:16]})
		if err != nil {
			return false, err
		}
		*arrived = arrived.Join(more)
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
	if a.Bits, err = s.readSegmentBits(ctx, a, last.Database); err != nil {
		return false, err
	}
	return a.SegmentNumber(newest)+1 < at>>a.Bits, nil
}

// dirsBetween returns the directories from one segment to another of the same timeline, which saves two commands. It
// returns nil if the archive must be listed to know them, or to see that those in the scan's index still exist.
func dirsBetween(first, last string) (dirs []string) {
	from, to := wal.SegmentOf(first), wal.SegmentOf(last)
	if !wal.IsSegment(last) || from.Timeline != to.Timeline || to.Block-from.Block >= newestDirs {
		return nil
	}
	for i := range to.Block - from.Block + 1 {
		dirs = append(dirs, wal.Segment{Timeline: from.Timeline, Block: from.Block + i}.Dir())
	}
	return dirs
}
