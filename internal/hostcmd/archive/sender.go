package archive

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

// sender archives files to one repository, through pgBackRest's asynchronous process. That process takes the queue in
// the order of the names, and since 2.59 it ends at the first error. A harmless duplicate is such an error, so a file
// would wait in vain for as long as a duplicate is queued before it.
type sender struct {
	*archiver
	to             Repository
	spool, lockDir string      // pgBackRest's spool-path and lock-path
	argv           []string    // pgbackrest archive-push, with the options that choose the repository
	asyncArgv      []string    // the same, with the options of the asynchronous push
	isOverdue      func() bool // see runUntil
}

func isHistory(file string) bool { return strings.HasSuffix(file, ".history") }

// sendFile archives the file that PostgreSQL or Patroni asks for, and returns pgBackRest's exit code.
func (s sender) sendFile(file string) int {
	if os.Getenv(asyncVariable) == "n" { // see refuseDiverged
		return s.pushOrAccept(file)
	}
	if isHistory(file) {
		s.forgetTimeline(file)
		// After a failure, the asynchronous process must run too: it applies the queue's limit, and logs what it drops.
		code := s.pushHistory(file)
		if code != 0 && stoppingSince() == 0 {
			code = s.push(file)
		}
		if code == 0 {
			s.pushSkipped(wal.TimelineOf(path.Base(file)))
		}
		return code
	}
	// PostgreSQL works through a list that may be older than archive-inherited, and Patroni goes on after an error. A
	// synchronous push is no way around the queue: both processes could write the same file in the repository.
	dir, name := path.Split(file)
	queued, _ := listUnarchived()
	for _, earlier := range queued {
		if earlier >= name || !s.lacksFile(earlier) {
			continue
		}
		if code := s.pushOrAccept(dir + earlier); code != 0 && code != exitDuplicate {
			return code
		}
	}
	return s.pushOrAccept(file)
}

// forgetTimeline removes the spool's status files of a timeline that is new. They are about an earlier timeline of the
// same number, and pgBackRest would report their segments as archived. At worst a segment is now sent twice.
func (s sender) forgetTimeline(history string) {
	stale, _ := filepath.Glob(s.statusDir() + strings.TrimSuffix(path.Base(history), ".history") + "*.ok")
	for _, file := range stale {
		_ = os.Remove(file) // pgBackRest may have removed it
	}
}

// pushHistory archives a history file ahead of the queue. Until it is there, no restore finds the new timeline.
func (s sender) pushHistory(file string) int {
	end := time.Now().Add(time.Duration(s.Longest) * time.Second)
	argv := slices.Concat(s.argv, []string{"--no-archive-async", "--reset-archive-push-queue-max", file})
	return runUntil(func() bool { return time.Now().After(end) }, argv...)
}

// pushSkipped archives the history files of the numbers that were skipped before a timeline, without which no restore
// finds that timeline. The highest goes first, so that no server takes a skipped timeline for the newest. A file that
// another member has archived stays.
func (s sender) pushSkipped(timeline int) {
	archived := fmt.Sprintf("%s/%s-repo%d.history", s.Spool, s.Stanza, s.to.Number)
	defer os.Remove(archived)
	for timeline--; osfile.Text("pg_wal/"+wal.HistoryName(timeline)) == wal.SkippedHistory; timeline-- {
		name := wal.HistoryName(timeline)
		code := s.archiveGet(s.to, name, archived)
		if code == exitMissing {
			code = s.pushHistory("pg_wal/" + name)
		}
		if code != 0 { // in the queue it is tried again, within the queue's limit
			touchFile("pg_wal/archive_status/" + name + ".ready")
		}
	}
}

// pushOrAccept archives a file, or accepts the repository's copy of it.
func (s sender) pushOrAccept(file string) int {
	code := s.push(file)
	if !s.isHarmlessDuplicate(code, s.to, file) {
		return code
	}
	// The file may stay queued. With this mark, the asynchronous process leaves it out.
	if err := appendTo(s.sentMarker(path.Base(file)), ""); err != nil && !os.IsNotExist(err) {
		fmt.Fprintln(os.Stderr, err)
	}
	return 0
}

// sentMarker returns the path of pgBackRest's status file for a queued file that the repository has.
func (s sender) sentMarker(name string) string { return s.statusDir() + name + ".ok" }

func (s sender) statusDir() string { return s.spool + "/archive/" + s.Stanza + "/out/" }

// lacksFile reports whether a queued file has yet to be sent. History files are left to sendFile, after refuseStray.
func (s sender) lacksFile(name string) bool {
	return !isHistory(name) && !osfile.Exists(s.sentMarker(name)) && osfile.Exists("pg_wal/"+name)
}
