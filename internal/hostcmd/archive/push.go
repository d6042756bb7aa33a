package archive

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// asyncVariable is the environment variable that overrides pgBackRest's archive-async.
const asyncVariable = "PGBACKREST_ARCHIVE_ASYNC"

// pushFile implements archive_command. Patroni also calls it, with an absolute path, to archive a former leader's WAL.
func (a *archiver) pushFile(file string) error {
	var err error
	if data, former := dataOf(file); former {
		_ = os.Chdir(data) // without its history files, only the first timeline is archived
		err = a.refuseDiverged(file)
	} else if strings.HasPrefix(file, "pg_wal") && isHistory(file) {
		err = a.refuseStray(file)
	}
	absolute := strings.HasPrefix(file, "/")
	switch {
	case err != nil:
		return err
	case len(a.Repositories) > 1:
		return a.pushAll(file, !absolute && a.diskFull())
	case absolute: // the queue limit only protects a leader's disk
		return toError(a.newSender(neverOverdue, "--reset-archive-push-queue-max").sendFile(file))
	}
	return a.pushOne(file)
}

// failureMarker returns the path of a file whose mtime records when archiving last failed.
func (a *archiver) failureMarker() string { return a.Locks + "-failed" }

// pushOne archives a WAL file on a leader that has only one repository.
func (a *archiver) pushOne(file string) error {
	// Fail fast during a shutdown: PostgreSQL makes six attempts before it stops, and no client can write meanwhile.
	if stops := stoppingSince(); stops != 0 && (modTime(a.failureMarker()) >= stops || len(a.listReachable(false)) == 0) {
		return errors.New("the repository does not accept the WAL: the file will be archived when there is a leader again")
	}
	if !a.diskFull() {
		return a.archivePush(file, a.longerQueue()...)
	}
	// Try a normal push first, because the repository may be reachable again. With the 1 MiB limit below, pgBackRest drops
	// the whole queue without trying to archive it.
	if a.archivePush(file, "--archive-timeout=15") == nil {
		return nil
	}
	return a.archivePush(file, "--archive-push-queue-max=1MiB")
}

// archivePush runs pgBackRest, and kills it if it delays a server's shutdown for too long.
func (a *archiver) archivePush(file string, options ...string) error {
	left := a.Longest
	code := a.newSender(func() bool {
		if stoppingSince() != 0 {
			left--
		}
		return left <= 0
	}, options...).sendFile(file)
	if code != 0 {
		touchFile(a.failureMarker())
	}
	return toError(code)
}

// newSender returns the sender for the only repository.
func (a *archiver) newSender(isOverdue func() bool, options ...string) sender {
	argv := []string{"pgbackrest", "archive-push", "--stanza=" + a.Stanza}
	return sender{
		archiver: a, to: a.Repositories[0], spool: a.Spool, lockDir: a.Locks, argv: argv,
		asyncArgv: slices.Concat(argv, options), isOverdue: isOverdue,
	}
}

// diskFull reports whether the WAL disk is nearly full and a file has waited ten minutes to be archived.
func (a *archiver) diskFull() bool {
	queued, _ := listUnarchived()
	if !slices.ContainsFunc(queued, func(name string) bool {
		s, found := statFile("pg_wal/archive_status/" + name + ".ready")
		return found && time.Now().Unix()-s.Ctim.Sec > a.Overdue
	}) {
		return false
	}
	// On such a disk, PostgreSQL would run out of space before the archive queue reaches its limit.
	free, all, known := diskSpace()
	return known && free < all/20 && free < 10240
}

// longerQueue returns a pgBackRest option that doubles archive-push-queue-max, so that a backup host can catch up after
// an outage before pgBackRest drops the queued WAL. It returns nil if a higher limit is unnecessary or unsafe.
func (a *archiver) longerQueue() []string {
	if a.Repositories[0].Host == "" {
		return nil
	}
	queued, _ := listUnarchived()
	var mib float64
	for _, name := range queued {
		mib += float64(fileSize("pg_wal/"+name)) / (1 << 20)
	}
	if mib <= float64(a.QueueMB)/2 {
		return nil
	}
	// The queue needs room to keep growing: pgBackRest checks the limit only when it starts to process the queue.
	if free, _, known := diskSpace(); !known || free <= 2*mib || len(a.listReachable(false)) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("--archive-push-queue-max=%dMiB", 2*a.QueueMB)}
}
