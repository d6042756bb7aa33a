package archive

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
)

// inherit has a new leader archive all that it still has of former timelines; pgBackRest skips what a repository has.
// PostgreSQL takes WAL that a replica receives for archived. If the leader is lost before it has archived that, nobody
// does, and a restore cannot pass the hole.
func (a *archiver) inherit([]string) error {
	if err := os.Chdir(a.Data + "/pg_wal"); err != nil {
		return err
	}
	histories, _ := filepath.Glob("????????.history")
	files, _ := filepath.Glob("*")
	segments := filter(files, isSegment)
	if len(histories) == 0 || len(segments) == 0 {
		return nil
	}
	bytes := size(segments[0])
	if bytes == 0 {
		return fmt.Errorf("%s is empty or gone, so the size of a segment is not known", segments[0])
	}
	history, err := os.ReadFile(slices.Max(histories))
	if err != nil {
		return err
	}
	inherited := before(history, segments, bytes)
	slices.Reverse(inherited)
	// If more waits than the limit, pgBackRest drops all of it. New WAL needs that room, if a repository is gone.
	inherited = inherited[:min(len(inherited), int(a.QueueMB<<20/8/bytes))]
	// Without the history of a timeline in between, a restore ends before it.
	var begun []string
	for _, name := range segments {
		begun = append(begun, timelineOf(name)+".history")
	}
	for _, name := range append(slices.Compact(begun), inherited...) {
		state := "archive_status/" + name
		if os.Rename(state+".done", state+".ready") == nil || !exists(name) { // it may have been removed meanwhile
			continue
		}
		if err := appendTo(state+".ready", ""); err != nil { // Patroni removes what a server that crashed had noted
			fmt.Fprintln(os.Stderr, err)
		}
	}
	return nil
}

// before returns the segments that lie before the end of their timeline, and do not wait already. The segment in which
// a timeline ends is the first of the next one.
func before(history []byte, segments []string, bytes int64) []string {
	each := 1 << 32 / bytes // segments in 4 GB, which have the same 16 digits
	ends := map[int64]int64{}
	for _, s := range switches(history) {
		timeline, _ := strconv.ParseInt(s[1], 10, 64)
		ends[timeline] = hex(s[2])*each + hex(s[3])/bytes
	}
	return filter(segments, func(name string) bool {
		return hex(name[8:16])*each+hex(name[16:]) < ends[hex(name[:8])] && !exists("archive_status/"+name+".ready")
	})
}
