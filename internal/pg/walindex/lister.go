package walindex

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

// ReadDir lists a directory of one repository's archive. "" is the archive itself.
type ReadDir = func(ctx context.Context, dir string) (Files, error)

// Lister finds a path's segments. It lists only what its index lacks, and adds to the index.
type Lister struct {
	Path
	Index *Index
	// Repositories are read in their order, until a directory is complete.
	Repositories []ReadDir
	// Modified, if set, returns a directory's modification time in nanoseconds, or 0. Deleting a segment changes it.
	Modified func(dir string) int64
	// IsEnough, if set, ends the listing early.
	IsEnough func(Ranges) bool
	// HasTarget is set if IsEnough is expected to end the listing. Its gauge then has no total.
	HasTarget bool
}

// List returns the segments in the directories.
//
// Gauge: the directories that are listed.
func (l Lister) List(ctx context.Context, dirs []string) (has Ranges, _ error) {
	known := l.recall(dirs)
	total := len(dirs) - len(known)
	if l.HasTarget {
		total = 0
	}
	listing := StartListing(ctx, total)
	defer listing.Stop()
	size := max(len(dirs), 1)
	if l.IsEnough != nil {
		size = parallelListings
	}
	for batch := range slices.Chunk(dirs, size) {
		more, err := l.listBatch(listing, batch, known)
		if err != nil {
			return nil, err
		}
		if has = has.Join(more); l.IsEnough != nil && l.IsEnough(has) {
			break
		}
	}
	return has, nil
}

// recall returns the directories that need no listing. One that a new timeline has since cut short needs it.
func (l Lister) recall(dirs []string) map[string]Range {
	known := map[string]Range{}
	for _, dir := range dirs {
		first, last := l.findBounds(dir)
		e, isValid := l.Index.lookup(dir)
		timeline := wal.TimelineOf(dir)
		if !isValid || !l.hasSegment(timeline, first) || !l.hasSegment(timeline, last) {
			continue
		}
		if modified := l.readModified(dir); modified == 0 || modified == e.Modified {
			known[dir] = Range{First: first, Last: last, Earliest: e.Earliest, Until: e.Until}
		}
	}
	return known
}

func (l Lister) readModified(dir string) int64 {
	if l.Modified == nil {
		return 0
	}
	return l.Modified(dir)
}

func (l Lister) listBatch(listing *Listing, dirs []string, known map[string]Range) (found Ranges, _ error) {
	var unknown []string
	for _, dir := range dirs {
		if whole, isKnown := known[dir]; isKnown {
			found = append(found, whole)
		} else {
			unknown = append(unknown, dir)
		}
	}
	var mu sync.Mutex
	err := listing.ListEach(unknown, func(ctx context.Context, dir string) error {
		has, err := l.listDir(ctx, dir)
		mu.Lock()
		defer mu.Unlock()
		found = append(found, has...)
		return err
	})
	return found, err
}

func (l Lister) listDir(ctx context.Context, dir string) (has Ranges, _ error) {
	// The times are taken first, so that a change during the listing shows later.
	e := entry{Dir: dirKey(dir), Listed: time.Now().Unix(), Modified: l.readModified(dir)}
	l.Index.Forget(dir)
	for _, read := range l.Repositories {
		files, err := read(ctx, dir)
		if err != nil {
			return nil, err
		}
		if has = has.Join(l.findRanges(dir, files)); l.isComplete(dir, has) {
			e.Earliest, e.Until = has[0].Earliest, has[0].Until
			l.Index.remember(e)
			break
		}
	}
	return has, nil
}
