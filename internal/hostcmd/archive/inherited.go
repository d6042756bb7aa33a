package archive

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

// archiveInherited makes a new leader archive all the WAL that it still has from earlier timelines. The old leader may
// have failed before archiving that WAL, leaving a gap that no restore could pass. PostgreSQL does not fill the gap,
// because a replica marks all received WAL as archived. pgBackRest skips duplicates.
func (a *archiver) archiveInherited([]string) error {
	if err := os.Chdir(a.Data + "/pg_wal"); err != nil {
		return err
	}
	histories, _ := filepath.Glob("????????.history")
	files, _ := filepath.Glob("*")
	segments := lists.Filter(files, wal.IsSegment)
	if len(histories) == 0 || len(segments) == 0 {
		return nil
	}
	bytes := fileSize(segments[0])
	if bytes == 0 {
		return fmt.Errorf("%s is empty or missing, so the WAL segment size is unknown", segments[0])
	}
	newest := slices.Max(histories)
	text, err := os.ReadFile(newest)
	if err != nil {
		return err
	}
	history, _ := wal.ParseHistory(wal.TimelineOf(newest), string(text)) // the lines that can be read still help
	inherited := inheritedSegments(history, segments, bytes)
	slices.Reverse(inherited)
	// If the queue exceeds its limit, pgBackRest drops all of it. Leave room for new WAL, in case a repository is down.
	inherited = inherited[:min(len(inherited), int(a.QueueMB<<20/8/bytes))]
	// If the history file of an intermediate timeline is missing, a restore stops before that timeline.
	begun := lists.Map(segments, func(name string) string { return wal.HistoryName(wal.TimelineOf(name)) })
	for _, name := range append(slices.Compact(begun), inherited...) {
		state := "archive_status/" + name
		if os.Rename(state+".done", state+".ready") == nil || !osfile.Exists(name) { // it may have been removed meanwhile
			continue
		}
		if err := appendTo(state+".ready", ""); err != nil { // Patroni removes the status files of a server that crashed
			fmt.Fprintln(os.Stderr, err)
		}
	}
	return nil
}

// inheritedSegments returns the complete segments of earlier timelines that are not yet queued for archiving.
func inheritedSegments(history wal.History, segments []string, bytes int64) []string {
	return lists.Filter(segments, func(name string) bool {
		return history.IsInherited(wal.SegmentOf(name), bytes) && !osfile.Exists("archive_status/"+name+".ready")
	})
}
