package archive

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// async is the variable that overrides pgBackRest's archive-async.
const async = "PGBACKREST_ARCHIVE_ASYNC"

// push is archive_command. Patroni calls it for a former leader, with a path from the root.
func (a *archiver) push(file string) error {
	var err error
	if data, former := dataOf(file); former {
		_ = os.Chdir(data) // without its histories, only the first timeline is archived
		err = a.refuseDiverged(file)
	} else if strings.HasPrefix(file, "pg_wal") && strings.HasSuffix(file, ".history") {
		err = a.refuseStray(file)
	}
	absolute := strings.HasPrefix(file, "/")
	switch {
	case err != nil:
		return err
	case len(a.Repositories) > 1:
		return a.pushAll(file, !absolute && a.diskFull())
	case absolute: // the limit to what waits is for the disk of a leader
		return become("pgbackrest", "archive-push", "--stanza="+a.Stanza, "--reset-archive-push-queue-max", file)
	}
	return a.pushOne(file)
}

// failed is a file of the time at which WAL could not be archived.
func (a *archiver) failed() string { return a.Locks + "-failed" }

// pushOne archives for a leader that has one repository.
func (a *archiver) pushOne(file string) error {
	// PostgreSQL would try six times before it stops, and nobody can write meanwhile.
	if stops := stopping(); stops != 0 && (modified(a.failed()) >= stops || len(a.answering(false)) == 0) {
		return errors.New("the repository does not take the WAL: it is archived when a server leads again")
	}
	if !a.diskFull() {
		return a.archivePush(append(a.longerQueue(), file)...)
	}
	// The repository may be back. With the lower limit, pgBackRest drops all before it tries.
	var refused status
	if err := a.archivePush("--archive-timeout=15", file); !errors.As(err, &refused) {
		return err
	}
	return a.archivePush("--archive-push-queue-max=1MiB", file)
}

// archivePush runs pgBackRest, and ends it if a server that stops has to wait too long.
func (a *archiver) archivePush(args ...string) error {
	c := command(slices.Concat([]string{"pgbackrest", "archive-push", "--stanza=" + a.Stanza}, args)...)
	if err := c.Start(); err != nil {
		mark(a.failed())
		return err
	}
	ended := make(chan error)
	go func() { ended <- c.Wait() }()
	for left := a.Longest; ; {
		select {
		case err := <-ended:
			if err == nil {
				return nil
			}
			mark(a.failed())
			return status(max(c.ProcessState.ExitCode(), 1))
		case <-time.After(time.Second):
			if stopping() == 0 {
				continue
			}
			if left--; left <= 0 {
				_ = c.Process.Kill()
			}
		}
	}
}

// diskFull reports whether the disk is nearly full, and WAL has waited for ten minutes. The limit to the WAL that
// waits does not help then: PostgreSQL would run out of space before it is reached.
func (a *archiver) diskFull() bool {
	waits, _ := waiting()
	if !slices.ContainsFunc(waits, func(name string) bool {
		s, there := stat("pg_wal/archive_status/" + name + ".ready")
		return there && time.Now().Unix()-s.Ctim.Sec > a.Overdue
	}) {
		return false
	}
	free, all, known := disk()
	return known && free < all/20 && free < 10240
}

// longerQueue returns the option that doubles the limit to what waits, if that is safe. Above the limit, pgBackRest
// drops all of it, though after an outage a backup host takes it soon. pgBackRest looks only when it begins to archive
// what waits, and as much may be written until it has, so the disk must have room for that.
func (a *archiver) longerQueue() []string {
	if a.Repositories[0].Host == "" {
		return nil
	}
	waits, _ := waiting()
	var mib float64
	for _, name := range waits {
		mib += float64(size("pg_wal/"+name)) / (1 << 20)
	}
	if mib <= float64(a.QueueMB)/2 {
		return nil
	}
	if free, _, known := disk(); !known || free <= 2*mib || len(a.answering(false)) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("--archive-push-queue-max=%dMiB", 2*a.QueueMB)}
}
