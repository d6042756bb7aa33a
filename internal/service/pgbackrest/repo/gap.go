package repo

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/pg/walindex"
	"github.com/pgrun/pgrun/modules"
)

// Gap returns the first WAL segment that no repository has although later segments exist, or "" if there is no gap. It
// also returns when the preceding segment was archived. PostgreSQL treats a gap as the end of the archive, so a restore
// would silently stop there. The last argument is the timeline that the restore follows, or 0 for the newest.
func (s Stanza) Gap(ctx context.Context, r modules.Reader, c Client, from Backup, timeline int,
) (missing string, until time.Time, err error) {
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
	if a.Bits, err = s.readSegmentBits(ctx, a, from.Database); err != nil {
		return "", until, err
	}
	if err := a.listDir(ctx, ""); err != nil {
		return "", until, err
	}
	if err := a.findPath(ctx, from, timeline); err != nil {
		return "", until, err
	}
	return a.findGap(ctx, a.SegmentNumber(from.Archive.Start), limit)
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

// findGap returns the earliest missing segment, searching from the given segment to the limit.
func (a *archive) findGap(ctx context.Context, first uint64, limit Limit) (missing string, until time.Time, _ error) {
	l := a.newLister(ctx)
	l.HasTarget = !limit.Time.IsZero() || limit.LSN != 0
	l.IsEnough = func(has walindex.Ranges) bool {
		hole, at := has.FindHole(first)
		return has.HasLater(hole, math.MaxInt64) || hole > first && limit.isBefore((hole-1)<<a.Bits, time.Unix(at, 0))
	}
	has, err := l.List(ctx, a.SelectDirs(a.names, first))
	hole, at := has.FindHole(first)
	if !has.HasLater(hole, math.MaxInt64) {
		return "", until, err
	}
	if hole > first {
		until = time.Unix(at, 0)
	}
	return a.SegmentName(hole), until, nil
}

// isBefore reports whether a segment begins, or was archived, after the limit.
func (l Limit) isBefore(start uint64, archived time.Time) bool {
	if l.Time.IsZero() {
		return l.LSN != 0 && start > l.LSN
	}
	return archived.After(l.Time)
}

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

// Missing counts the WAL segments that a repository lacks since its oldest backup and since its latest.
type Missing struct{ SinceOldest, SinceLast int64 }

// Missing counts the missing WAL segments in a single repository. It returns nil if there is no backup yet to count
// from. Its arguments are the JSON output of a recursive repo-ls of the archive, the time at which that listing
// started, and a function that reads a listed file.
func (s Stanza) Missing(list string, now time.Time, get func(file string) (string, error)) (*Missing, error) {
	if len(s.Archive) == 0 {
		return nil, nil
	}
	files, err := walindex.ParseFiles(list)
	if err != nil {
		return nil, err
	}
	current, dirs := s.Archive[len(s.Archive)-1], map[string]walindex.Files{"": {}}
	for path, file := range files {
		if below, isCurrent := strings.CutPrefix(path, current.ID+"/"); isCurrent {
			dir, name, _ := strings.Cut(below, "/")
			if dirs[dir] == nil {
				dirs[dir], dirs[""][dir] = walindex.Files{}, file
			}
			dirs[dir][name] = file
		}
	}
	missing, err := walindex.Scan{
		Began: now, Index: &walindex.Index{}, Save: func(*walindex.Index) {},
		ReadDir:     func(_ context.Context, dir string) (walindex.Files, error) { return dirs[dir], nil },
		ReadFile:    func(name string) (string, error) { return get(current.ID + "/" + name) },
		ReadBackups: func() ([]walindex.Backup, error) { return s.listBackupWAL(current.Database), nil },
	}.CountMissing(context.Background())
	return (*Missing)(missing), err
}
