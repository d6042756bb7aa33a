package repo

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/pg/walindex"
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
	if a.Bits, err = s.readSegmentBits(ctx, a, backups[0].Database); err != nil {
		return nil, err
	}
	if err := a.listNewestPath(ctx, number, backups[len(backups)-1]); err != nil {
		return nil, err
	}
	dirs := a.SelectDirs(a.names, 0)
	arrived, err := s.chooseLister(ctx, r, a, number, dirs).List(ctx, dirs)
	if err != nil {
		return nil, err
	}
	return a.settlePeriods(ctx, backups, arrived, began)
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

// inFlightSeconds is how long parallel archiving may leave a hole before the newest segments.
const inFlightSeconds = 10

func (a *archive) findPeriods(backups []Backup, arrived walindex.Ranges, now int64) (periods []Period) {
	var hole uint64 // the first missing segment since the backups so far
	var gap Period  // begins at the hole
	isCut := false  // the hole is within a backup, so it is no mere end of the archive
	for _, b := range backups {
		start, stop := a.SegmentNumber(b.Archive.Start), a.SegmentNumber(b.Archive.Stop)
		if stop < hole || !a.CanStartAt(b.Archive.Start) {
			continue
		}
		var until int64
		hole, until = arrived.FindHole(start)
		if isCut = hole <= stop; isCut {
			gap = cmp.Or(gap, Period{From: b.Timestamp.Stop, Missing: a.SegmentName(hole)})
			continue
		}
		if gap.Missing != "" {
			periods = append(periods, Period{min(gap.From, b.Timestamp.Stop), b.Timestamp.Stop, gap.Missing})
		}
		gap = Period{From: max(until, b.Timestamp.Stop), Missing: a.SegmentName(hole)}
		periods = append(periods, Period{From: b.Timestamp.Stop, Until: gap.From})
	}
	if gap.Missing != "" && (isCut || arrived.HasLater(hole, now-inFlightSeconds)) {
		periods = append(periods, Period{gap.From, max(gap.From, now), gap.Missing})
	}
	return periods
}
