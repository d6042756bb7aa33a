package repo

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/wal"
	"github.com/pgrun/pgrun/modules"
)

// Period is a span of time, in seconds since 1970, whose moments can either all be restored, or none.
type Period struct {
	From, Until int64
	Missing     string // the first WAL segment that a restore would lack, or "" if there is none
}

// CurrentBackups returns a repository's backups of the cluster that it currently archives, oldest first.
func (s Stanza) CurrentBackups(number int) []Backup {
	return slices.DeleteFunc(slices.Clone(s.Backups), func(b Backup) bool {
		return b.Database.Repository != number || s.systemID(b.Database) != s.Current(number)
	})
}

// ReadPeriods lists one repository's WAL, and returns what a restore along the newest timeline can reach from it.
func (s Stanza) ReadPeriods(ctx context.Context, r modules.Reader, c Client, number int) ([]Period, error) {
	a, began := s.openRepository(r, c, number), time.Now().Unix()
	backups, err := a.keepPresent(ctx, s.CurrentBackups(number))
	if len(backups) == 0 {
		return nil, err
	}
	if a.bits, err = s.readSegmentBits(ctx, a, backups[0].Database); err != nil {
		return nil, err
	}
	if err := a.listNewestPath(ctx, number, backups[len(backups)-1]); err != nil {
		return nil, err
	}
	return a.listPeriods(ctx, number, backups, began)
}

// keepPresent drops the backups that the repository lists although somebody has deleted their files.
func (a *archive) keepPresent(ctx context.Context, backups []Backup) ([]Backup, error) {
	if len(backups) == 0 {
		return nil, nil
	}
	text, err := a.runRepoCommand(ctx, backups[0].Database.Repository, "repo-ls", "backup/"+a.client.Stanza)
	labels := strings.Fields(text)
	isGone := func(label string) bool { return !slices.Contains(labels, label) }
	return slices.DeleteFunc(backups, func(b Backup) bool {
		return isGone(b.Label) || slices.ContainsFunc(b.Reference, isGone) ||
			len(b.Archive.Start) != wal.NameLength || len(b.Archive.Stop) != wal.NameLength
	}), err
}

// listNewestPath lists the archive's top directory, and finds the timelines that lead to the newest.
func (a *archive) listNewestPath(ctx context.Context, number int, last Backup) error {
	if err := a.listDir(ctx, ""); err != nil {
		return err
	}
	timeline, err := a.newestTimeline(wal.TimelineOf(last.Archive.Start))
	if err != nil {
		return err
	}
	var history string
	if slices.Contains(a.names, wal.HistoryName(timeline)) {
		history, err = a.runRepoCommand(ctx, number, "repo-get", a.dirs[number]+"/"+wal.HistoryName(timeline))
		if err != nil {
			return err
		}
	}
	return a.parseHistory(history, timeline)
}

// arrivals has the time at which each segment was archived, by its number.
type arrivals map[uint64]int64

// listArrivals lists each directory by itself, since a command's output is limited.
func (a *archive) listArrivals(ctx context.Context, number int) (arrivals, error) {
	arrived := arrivals{}
	var mu sync.Mutex
	dirs := slices.DeleteFunc(slices.Clone(a.names), func(name string) bool { return !segmentDir.MatchString(name) })
	listing := StartListing(ctx, len(dirs))
	defer listing.Stop()
	return arrived, listing.ListEach(dirs, func(ctx context.Context, dir string) error {
		text, err := a.runRepoCommand(ctx, number, "repo-ls", a.dirs[number]+"/"+dir, "--output=json")
		if err != nil {
			return err
		}
		files, err := parseListing(text)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for name, file := range files {
			if segment, isOnPath := a.numberOnPath(name); isOnPath {
				arrived[segment] = file.Time
			}
		}
		return nil
	})
}

// inFlightSeconds is how long parallel archiving may leave a hole before the newest segments.
const inFlightSeconds = 10

func (a *archive) findPeriods(backups []Backup, arrived arrivals, now int64) (periods []Period) {
	var hole uint64 // the first missing segment since the backups so far
	var gap Period  // begins at the hole
	isCut := false  // the hole is within a backup, so it is no mere end of the archive
	for _, b := range backups {
		start, stop := a.segmentNumber(b.Archive.Start), a.segmentNumber(b.Archive.Stop)
		if stop < hole || len(a.startSegments([]Backup{b})) == 0 {
			continue
		}
		var until int64
		hole, until = arrived.findHole(start)
		if isCut = hole <= stop; isCut {
			gap = cmp.Or(gap, Period{From: b.Timestamp.Stop, Missing: a.segmentName(hole)})
			continue
		}
		if gap.Missing != "" {
			periods = append(periods, Period{min(gap.From, b.Timestamp.Stop), b.Timestamp.Stop, gap.Missing})
		}
		gap = Period{From: max(until, b.Timestamp.Stop), Missing: a.segmentName(hole)}
		periods = append(periods, Period{From: b.Timestamp.Stop, Until: gap.From})
	}
	if gap.Missing != "" && (isCut || arrived.hasLater(hole, now-inFlightSeconds)) {
		periods = append(periods, Period{gap.From, max(gap.From, now), gap.Missing})
	}
	return periods
}

// findHole returns the first missing segment from start on, and when the one before it was archived.
func (arrived arrivals) findHole(start uint64) (hole uint64, until int64) {
	for hole = start; arrived[hole] != 0; hole++ {
		until = arrived[hole]
	}
	return hole, until
}

// hasLater reports whether a segment after the hole was archived before a time.
func (arrived arrivals) hasLater(hole uint64, before int64) bool {
	for number, at := range arrived {
		if number > hole && at < before {
			return true
		}
	}
	return false
}
