package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/pg/walindex"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
)

// Leader is the server that the replica will follow.
type Leader struct {
	System      string
	History     wal.History
	Position    wal.LSN
	SegmentSize int64
	// HasSegment reports whether it can still send a segment.
	HasSegment func(context.Context, wal.Segment) bool
}

// Chooser chooses the backup for a replica. The copy and its plan share it.
type Chooser struct {
	Leader Leader
	Stanza repo.Stanza
	// List returns what repo-ls prints.
	List func(ctx context.Context, repository int, dir string) (string, error)
	// Pause is the time that a segment gets to arrive after later ones, since several processes archive.
	Pause time.Duration
}

// Choose returns the newest backup from which a replica can reach the leader. The error says why there is none.
func (c Chooser) Choose(ctx context.Context) (repo.Backup, error) {
	var newest error
	for _, b := range slices.Backward(c.Stanza.Backups) {
		flaw := c.findFlaw(b)
		if flaw == "" {
			return b, c.checkWAL(ctx, b) // an older backup needs the same WAL, and more
		}
		newest = cmp.Or(newest, fmt.Errorf("the backup %s %s", b.Label, flaw))
	}
	return repo.Backup{}, cmp.Or(newest, errors.New("there is no backup yet"))
}

// DescribeBackup returns the way of a copy from a backup.
func DescribeBackup(b repo.Backup) string {
	return fmt.Sprintf("from the backup %s in repository %d, the newest usable one in the leader's history", b.Label,
		b.Database.Repository)
}

func (c Chooser) findFlaw(b repo.Backup) string {
	switch {
	case !c.isLeaders(b.Database):
		return "is of another cluster or major version"
	case !isInHistory(b, c.Leader.History):
		return "is not in the leader's history"
	case b.Error:
		return "has pages with wrong checksums"
	}
	return ""
}

func (c Chooser) isLeaders(place repo.Place) bool {
	return slices.ContainsFunc(c.Stanza.Systems, func(s repo.System) bool {
		return s.Place == place && s.Identifier.String() == c.Leader.System
	})
}

// isInHistory reports whether a backup began and ended while its timeline was that of a history.
func isInHistory(b repo.Backup, h wal.History) bool {
	findTimeline := func(at uint64) int {
		timeline := h.Timeline
		for _, a := range slices.Backward(h.Ancestors) {
			if uint64(a.End) <= at {
				break
			}
			timeline = a.Timeline
		}
		return timeline
	}
	start, stop := repo.Position(b.LSN.Start), repo.Position(b.LSN.Stop)
	return start > 0 && stop > 0 && findTimeline(start) == wal.TimelineOf(b.Archive.Start) &&
		findTimeline(stop-1) == wal.TimelineOf(b.Archive.Stop)
}

// checkWAL requires the archive to be complete from a backup on, and the leader to have the rest.
//
// Bounded: it pauses once.
func (c Chooser) checkWAL(ctx context.Context, b repo.Backup) error {
	top, err := c.listArchives(ctx, "")
	if err != nil {
		return err
	}
	next := c.Leader.History.Timeline + 1
	if _, isArchived := top[wal.HistoryName(next)]; isArchived {
		return fmt.Errorf("a recovery from the archive would follow timeline %d, which is not the leader's", next)
	}
	size := c.Leader.SegmentSize
	first, end := wal.SegmentOf(b.Archive.Start).Number(size), c.Leader.Position.SegmentNumber(size)
	missing, isGap, err := c.findMissing(ctx, first, end)
	if err != nil {
		return err
	}
	if isGap {
		time.Sleep(c.Pause) // only time tells a late segment from a lost one
		before := missing
		if missing, _, err = c.findMissing(ctx, before, end); err != nil {
			return err
		}
		isGap = missing == before
	}
	// The leader keeps what it has yet to archive. It may recycle a dropped segment at any time.
	segment := c.Leader.History.Segment(missing, size)
	if isGap || missing < end && !c.Leader.HasSegment(ctx, segment) {
		return fmt.Errorf("the archive lacks the WAL segment %s, which the backup %s needs", segment, b.Label)
	}
	return nil
}

// findMissing returns the first segment before end that is not archived, or end. isGap is whether later ones are.
func (c Chooser) findMissing(ctx context.Context, next, end uint64) (missing uint64, isGap bool, _ error) {
	size := c.Leader.SegmentSize
	var dirs []string
	for n := next; n < end; n++ {
		if dir := c.Leader.History.Segment(n, size).Dir(); len(dirs) == 0 || dir != dirs[len(dirs)-1] {
			dirs = append(dirs, dir)
		}
	}
	hasGap := func(has walindex.Ranges) bool {
		hole, _ := has.FindHole(next)
		return slices.ContainsFunc(has, func(r walindex.Range) bool { return hole < r.First && r.First < end })
	}
	has, err := walindex.Lister{
		Path:  walindex.Path{History: c.Leader.History, Bits: bits.TrailingZeros64(uint64(size))},
		Index: &walindex.Index{}, Repositories: []walindex.ReadDir{c.listArchives}, IsEnough: hasGap,
	}.List(ctx, dirs)
	hole, _ := has.FindHole(next)
	return min(hole, end), hasGap(has), err
}

// listArchives returns the files that any repository has in a directory.
func (c Chooser) listArchives(ctx context.Context, dir string) (walindex.Files, error) {
	files := walindex.Files{}
	for _, archive := range c.Stanza.Archive {
		if !c.isLeaders(archive.Database) {
			continue
		}
		text, err := c.List(ctx, archive.Database.Repository, path.Join("archive", c.Stanza.Name, archive.ID, dir))
		if err != nil {
			return nil, fmt.Errorf("repository %d %w: %w", archive.Database.Repository, errUnreadable, err)
		}
		for name := range strings.FieldsSeq(text) {
			if !walindex.IsTemporary(name) {
				files[name] = walindex.File{}
			}
		}
	}
	return files, nil
}

// errUnreadable marks a failure that may pass by itself.
var errUnreadable = errors.New("cannot be read")
