package archive

import (
	"fmt"
	"os"
	"strings"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/hostcmd/prefetch"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

// missedPath has the segment that the archive lacked at a recovery's last request. A recovery asks for a history file
// before it ends, which removes it.
const missedPath = "pg_wal/pgrun.missed"

// fetchFunc fetches a file from the archive, and returns getWAL's exit code.
type fetchFunc func(name, to string) int

// fetchUpToFork keeps a recovery from replaying what a former leader wrote after its timeline had ended.
//
// If the first segment of a timeline is missing, PostgreSQL asks for the same one of the timeline before, and replays
// all of it. Only that order of requests shows which timeline the recovery follows. The segment is cut rather than
// withheld, since it may have the only copy of the commits before the fork.
func fetchUpToFork(fetch fetchFunc, name, to string) (int, error) {
	if !strings.HasPrefix(to, "pg_wal/RECOVERY") {
		return fetch(name, to), nil
	}
	recovery := prefetch.IdentifyRecovery() + "\n"
	missed, _ := strings.CutPrefix(osfile.Text(missedPath), recovery) // it rarely exists
	_ = os.Remove(missedPath)
	code := fetch(name, to)
	switch {
	case !wal.IsSegment(name):
	case code == exitMissing:
		if !isFallback(name, missed) {
			missed = name
		}
		return code, os.WriteFile(missedPath, []byte(recovery+missed), 0o600)
	case code == 0 && isFallback(name, missed):
		history, err := fetchAncestors(fetch, wal.TimelineOf(missed))
		if err != nil {
			return code, err
		}
		return cutAtFork(history, wal.SegmentOf(name), to)
	}
	return code, nil
}

func isFallback(name, missed string) bool {
	return wal.IsSegment(missed) && name[8:] == missed[8:] && name < missed
}

// fetchAncestors prefers the history file that the recovery has read.
func fetchAncestors(fetch fetchFunc, timeline int) (wal.History, error) {
	name := wal.HistoryName(timeline)
	file := "pg_wal/" + name
	if !osfile.Exists(file) {
		file = "pg_wal/pgrun.ancestors"
		defer os.Remove(file)
		if fetch(name, file) != 0 {
			return wal.History{}, fmt.Errorf("cannot restore %s, which says where the timeline before it ends", name)
		}
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return wal.History{}, err
	}
	return wal.ParseHistory(timeline, string(text))
}

// cutAtFork zeroes a segment's file from where the history leaves its timeline.
func cutAtFork(history wal.History, segment wal.Segment, file string) (int, error) {
	size := fileSize(file)
	kept := size
	for _, ancestor := range history.Ancestors {
		if ancestor.Timeline >= segment.Timeline {
			kept = min(kept, int64(ancestor.End)-int64(segment.Start(size)))
		}
	}
	if kept <= 0 {
		return exitMissing, os.Remove(file)
	}
	if err := os.Truncate(file, kept); err != nil {
		return exitFatal, err
	}
	return 0, os.Truncate(file, size)
}
