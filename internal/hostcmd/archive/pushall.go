package archive

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

const (
	downAfter  = 300 // seconds until a failing repository counts as down
	retryPause = 60  // seconds between attempts while a repository is down
)

// fanOut archives one file to several repositories. Each repository has its own configuration, spool and lock, so one
// that is down does not block the others. PostgreSQL keeps a segment until all repositories have it. When the queue
// exceeds its limit, repositories that have been failing for five minutes are skipped, and never get the segment. At
// twice the limit, any repository that still lacks the segment is skipped.
type fanOut struct {
	*archiver
	now, stoppingSince int64
	former             bool     // Patroni is archiving a former leader's queue, one file at a time
	system             string   // system identifier; keeps spools apart, since an earlier cluster used the same WAL names
	queued             []string // the files that PostgreSQL has yet to archive
	queueRatio         float64  // the queue's size as a multiple of the limit
}

func (a *archiver) pushAll(file string, diskFull bool) error {
	f, err := a.newFanOut(file)
	if err != nil {
		return err
	}
	if diskFull {
		f.queueRatio = 3
	}
	all := slices.SortedFunc(slices.Values(a.Repositories), func(a, b Repository) int {
		return strings.Compare(a.Name, b.Name)
	})
	due := lists.Filter(all, f.isDue)
	has := f.pushTo(file, lists.Filter(due, f.shouldTry)...)
	for _, r := range due {
		f.recordResult(r, slices.Contains(has, r))
	}
	lack := lists.Filter(all, func(r Repository) bool { return !slices.Contains(has, r) })
	switch {
	case len(lack) == 0:
		return nil
	case f.former: // the queue limit only protects a leader's disk
		return exitStatus(1)
	}
	for _, r := range has {
		f.pushNext(r)
	}
	return f.dropIfNeeded(file, lack, len(has) > 0)
}

func (a *archiver) newFanOut(file string) (*fanOut, error) {
	data, former := dataOf(file)
	f := &fanOut{archiver: a, now: time.Now().Unix(), former: former && os.Chdir(data) == nil}
	if osfile.Exists(a.Locks+"/"+a.Stanza+".stop") || osfile.Exists(a.Locks+"/all.stop") {
		return nil, errors.New("`pgbackrest stop` was run here: run `pgbackrest start` as postgres to resume archiving")
	}
	var err error
	if f.system, err = systemIdentifier("global/pg_control"); err != nil {
		return nil, err
	}
	_ = os.Mkdir(a.Locks, 0o770)
	if f.queued, err = listUnarchived(); err != nil {
		return nil, err
	}
	segments := lists.Filter(f.queued, wal.IsSegment)
	if n := len(segments); n > 0 {
		f.queueRatio = float64(n) * float64(fileSize("pg_wal/"+segments[n-1])) / float64(a.QueueMB<<20)
	}
	f.stoppingSince = stoppingSince()
	return f, nil
}

// failingMarker returns the path of the file that marks a repository as failing. The file's mtime records the first
// failure, and its atime records the last attempt.
func (f *fanOut) failingMarker(r Repository) string { return f.Locks + "/failing-" + r.Name }

// failureTimes returns when a failing repository was last tried and when it first failed.
func (f *fanOut) failureTimes(r Repository) (tried, since int64) {
	if s, found := statFile(f.failingMarker(r)); found && f.now-s.Atim.Sec < downAfter {
		return s.Atim.Sec, s.Mtim.Sec
	}
	// An old marker is ignored, because this server may have been a replica since the marker was written.
	return f.now, f.now
}

func (f *fanOut) isDown(r Repository) bool {
	_, since := f.failureTimes(r)
	return f.now-since >= downAfter
}

func (f *fanOut) recordResult(r Repository, has bool) {
	_, since := f.failureTimes(r)
	if has {
		_ = os.Remove(f.failingMarker(r))
	} else if appendTo(f.failingMarker(r), "") == nil {
		_ = os.Chtimes(f.failingMarker(r), time.Unix(f.now, 0), time.Unix(since, 0))
	}
}

// isDue reports whether the next attempt to archive to a repository is due.
func (f *fanOut) isDue(r Repository) bool {
	tried, _ := f.failureTimes(r)
	// On a former leader, or when the archive queue exceeds its limit, wait retryPause between attempts on a repository
	// that is down.
	return !f.former && f.queueRatio <= 1 || !f.isDown(r) || f.now-tried >= retryPause
}

// shouldTry reports whether archiving to a repository has a chance of success. A futile attempt would delay the other
// repositories or PostgreSQL's shutdown.
func (f *fanOut) shouldTry(r Repository) bool {
	s, fails := statFile(f.failingMarker(r))
	if f.stoppingSince == 0 {
		return !fails || r.isReachable(2*time.Second)
	}
	// During a shutdown PostgreSQL calls archive_command six times. Try a failing repository in just one of those calls.
	return r.isReachable(2*time.Second) && (f.former || s.Atim.Sec < f.stoppingSince)
}

// spoolPath returns pgBackRest's spool directory for a repository.
func (f *fanOut) spoolPath(r Repository) string {
	// A restore empties this path. That is intended: older status files may describe a different WAL history.
	return f.Spool + "/archive/" + f.Stanza + "/" + r.Name + "/" + f.system
}

// senderTo returns the sender for one of the repositories.
func (f *fanOut) senderTo(r Repository) sender {
	wait := "30"
	if f.queueRatio > 2 {
		wait = "2"
	} else if f.stoppingSince != 0 {
		wait = "15"
	}
	argv := []string{"pgbackrest", "--config=" + r.Config(), "--stanza=" + f.Stanza, "--archive-timeout=" + wait}
	s := sender{
		archiver: f.archiver, to: r, spool: f.spoolPath(r), lockDir: f.Locks + "/" + r.Name,
		argv: slices.Concat(argv, []string{"archive-push"}), isOverdue: neverOverdue,
	}
	if os.Getenv(asyncVariable) != "n" { // async mode archives the whole queue, which refuseDiverged may forbid
		argv = append(argv, "--spool-path="+s.spool)
	}
	s.asyncArgv = slices.Concat(argv, []string{"archive-push"})
	return s
}

// pushTo pushes to the repositories in parallel, and returns those that have the file.
func (f *fanOut) pushTo(file string, asked ...Repository) []Repository {
	took := make([]bool, len(asked))
	var all sync.WaitGroup
	for i, r := range asked {
		all.Go(func() { took[i] = f.senderTo(r).sendFile(file) == 0 })
	}
	all.Wait()
	return lists.Filter(asked, func(r Repository) bool { return took[slices.Index(asked, r)] })
}

// pushNext archives the queued files that repository r lacks. This keeps r up to date while PostgreSQL is stuck on an
// older file because another repository is failing. Above the queue's limit it only starts pgBackRest on them, so as
// not to delay dropIfNeeded.
func (f *fanOut) pushNext(r Repository) {
	s := f.senderTo(r)
	for _, name := range f.queued {
		if s.lacksFile(name) && (s.pushOrAccept("pg_wal/"+name) != 0 || f.queueRatio > 1) {
			return
		}
	}
}

// dropIfNeeded decides whether to give up on archiving a WAL file to the repositories that still lack it. A dropped
// file is logged in pgBackRest's format.
func (f *fanOut) dropIfNeeded(file string, lack []Repository, archived bool) error {
	var why string
	switch {
	case f.stoppingSince != 0 && archived:
		// The next leader treats this server's WAL as archived. If this server becomes the leader again, nothing is lost.
		why = "this server stops"
	case f.queueRatio > 2, f.queueRatio > 1 && lists.Count(lack, f.isDown) == len(lack):
		why = "too much waits"
	default:
		return exitStatus(1)
	}
	names := lists.Map(lack, func(r Repository) string { return r.Name })
	message := fmt.Sprintf("dropped WAL file '%s' for %s: %s\n", file, strings.Join(names, ", "), why)
	fmt.Fprint(os.Stderr, message)
	_ = appendTo(f.Logs+"/"+f.Stanza+"-push-all.log", time.Now().Format(time.DateTime)+".000 P00   WARN: "+message)
	if f.stoppingSince != 0 {
		return exitStatus(1)
	}
	return nil
}
