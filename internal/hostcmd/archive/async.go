package archive

import (
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/base/osfile"
)

// maxIdleSeconds is how long archive-push may wait while its background process does not run.
const maxIdleSeconds = 3

// push runs the asynchronous archive-push, and returns its exit code.
//
// That command starts its background process only once, and then waits for archive-timeout. The process leaves no
// result if it crashes, or if another command, such as stanza-create, takes the lock while it starts. The waiting
// command is then replaced, which loses nothing: it only polls for that result.
func (s sender) push(file string) int {
	argv := slices.Concat(s.asyncArgv, []string{file})
	if os.Getenv(asyncVariable) == "n" { // a synchronous push takes no lock
		return runUntil(s.isOverdue, argv...)
	}
	idleSeconds, wasOverdue := 0, false
	code := runUntil(func() bool {
		if idleSeconds++; s.isArchiveLocked() || s.hasErrorStatus(file) {
			idleSeconds = 0
		}
		wasOverdue = s.isOverdue()
		return wasOverdue || idleSeconds >= maxIdleSeconds
	}, argv...)
	if code == -1 && idleSeconds >= maxIdleSeconds && !wasOverdue {
		return runUntil(s.isOverdue, argv...)
	}
	return code
}

// hasErrorStatus reports whether the background process has left an error, which the waiting command will report.
func (s sender) hasErrorStatus(file string) bool {
	return osfile.Exists(s.statusDir()+"global.error") || osfile.Exists(s.statusDir()+filepath.Base(file)+".error")
}

// isArchiveLocked reports whether a process has pgBackRest's archive lock. Newer versions have one for each repository.
func (s sender) isArchiveLocked() bool {
	locks, _ := filepath.Glob(s.lockDir + "/" + s.Stanza + "-archive*.lock") // these names have no special characters
	return slices.ContainsFunc(locks, isFileLocked)
}

// isFileLocked tries the lock, because a process that was killed leaves its file behind.
func isFileLocked(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return !os.IsNotExist(err)
	}
	defer file.Close()
	return unix.Flock(int(file.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil
}
