package memberwatch

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// Watch monitors this host's member during a wait. The operator or the run may just have fixed a problem, so only
// attempts that fail after the first check count.
type Watch struct {
	Member
	Loop time.Duration // Patroni's loop_wait
	// Grace is how long the leader may refuse a copy's connections: the same run may be about to give the leader this
	// host's address, or a new password.
	Grace time.Duration

	began time.Time // time of the first check
	read  time.Time // when the logs were last read
	start failedStart
	wal   missingWAL
	copy  failedCopies
}

const (
	// attemptDuration is how long a failing attempt may take until Patroni reports it.
	attemptDuration = 3 * time.Second
	// readEvery is shorter than the delay after which systemd restarts Patroni.
	readEvery = 2 * time.Second
	// copyRetry is longer than Patroni's pause between two copy attempts, not counting loop_wait.
	copyRetry = 15 * time.Second
	// walRetry is longer than PostgreSQL waits between two requests for WAL
	// (wal_retrieve_retry_interval), even with its own default of 5 s.
	walRetry = 6 * time.Second
)

// Failed is for modules.Until. Its error is marked as modules.Hopeless if waiting longer would not help.
func (w *Watch) Failed(ctx context.Context, r modules.Reader) error {
	if err := w.Hopeless(ctx, r); err != nil {
		return err
	}
	if len(w.wal.messages) > 0 {
		return fmt.Errorf("the server logged: %s", strings.Join(w.wal.messages, "; "))
	}
	return w.copy.lastError(w.View.Host.Name)
}

// FailedToLead is like Failed, for a wait for any leader. A server that fails to start does not fail that wait while
// another member can still become the leader.
func (w *Watch) FailedToLead(ctx context.Context, r modules.Reader) error {
	if _, err := rest.Of(w.View.Host).Node(ctx, r); err == nil && w.canOtherLead(ctx, r) {
		return nil
	}
	return w.Failed(ctx, r)
}

func (w *Watch) canOtherLead(ctx context.Context, r modules.Reader) bool {
	snapshot := rest.TakeSnapshot(ctx, r, w.View.Group("postgres"))
	for name, n := range snapshot.Nodes {
		if name != w.View.Host.Name && n.State != startFailed {
			return true
		}
	}
	return len(snapshot.Silent) > 0
}

// Hopeless returns an error if the wait should be aborted.
func (w *Watch) Hopeless(ctx context.Context, r modules.Reader) error {
	if err := w.checkMember(ctx, r); err != nil {
		return modules.Hopeless(err)
	}
	return nil
}

// CopyGoesOn reports whether a member that reports a copy in progress can be left to finish it. It returns an error if
// the copy has failed and restarted.
func (w *Watch) CopyGoesOn(ctx context.Context, r modules.Reader) (bool, error) {
	w.copy.updateFrom(readCopies(ctx, r, w.startTime()))
	if w.copy.broken > 0 {
		return false, modules.Hopeless(w.copy.lastError(w.View.Host.Name))
	}
	return w.copy.failureCount() == 0 || time.Since(w.copy.last) > w.Loop+copyRetry, nil
}

func (w *Watch) startTime() time.Time {
	if w.began.IsZero() {
		w.began = time.Now()
	}
	return time.Now().Add(-time.Since(w.began)) // adjusted for changes of the wall clock
}

func (w *Watch) checkMember(ctx context.Context, r modules.Reader) error {
	since := w.startTime()
	n, err := rest.Of(w.View.Host).Node(ctx, r)
	if !n.Up() || n.Started != w.wal.server {
		w.wal = missingWAL{server: n.Started}
	}
	if w.start.hasFailedTwice(n, w.Loop+attemptDuration) {
		return w.WithLog(ctx, r, runner.Began(ctx), errNoStart)
	}
	if n.Up() {
		w.copy = failedCopies{}
		return w.checkMissingWAL(ctx, r, n)
	}
	if time.Since(w.read) < readEvery {
		return nil
	}
	w.read = time.Now()
	if err != nil {
		return w.checkCrashLoop(ctx, r, since)
	}
	w.copy.updateFrom(readCopies(ctx, r, since))
	if w.copy.isPersistent(w.Grace) {
		return w.copy.lastError(w.View.Host.Name)
	}
	return cmp.Or(w.checkPartialCopy(ctx, r, since), w.checkRecovery(ctx, r, since))
}

const startFailed = "start failed"

// failedStart tracks a server that fails to start. Patroni retries in each loop, and reports the last attempt's state
// in between.
type failedStart struct {
	since time.Time // when a failed start was first seen
	again bool      // Patroni has tried again since
}

// hasFailedTwice reports whether the next attempt has failed too. n is zero if Patroni does not respond.
func (s *failedStart) hasFailedTwice(n rest.Node, loop time.Duration) bool {
	switch {
	case n.State == "" || n.Up() || n.Copies():
		*s = failedStart{}
		return false
	case n.State != startFailed:
		s.again = !s.since.IsZero()
		return false
	case s.since.IsZero():
		s.since = time.Now()
	}
	return s.again || time.Since(s.since) >= loop
}

// failedCopies holds the failed copies, and when the first and the last were seen.
type failedCopies struct {
	copyAttempts
	first, last time.Time
}

func (f *failedCopies) updateFrom(now copyAttempts) {
	if now.failureCount() > f.failureCount() {
		if f.last = time.Now(); f.failureCount() == 0 {
			f.first = f.last
		}
	}
	f.copyAttempts = now
}

// isPersistent reports whether the attempt after a failure has failed too.
func (f *failedCopies) isPersistent(grace time.Duration) bool {
	return f.broken >= 2 || f.refused >= 2 && f.last.Sub(f.first) >= grace
}

// missingWAL holds what a running replica has logged about WAL that no longer exists.
type missingWAL struct {
	server   string    // the server's start time
	lastRead time.Time // when its log was last read
	line     string
	messages []string // its last fatal messages of any kind, such as a refused password
}

// checkMissingWAL reports a replica that was offline for too long. Such a replica requests the missing WAL repeatedly,
// so the message is current if a newer one follows the first.
func (w *Watch) checkMissingWAL(ctx context.Context, r modules.Reader, n rest.Node) error {
	if n.HoldsLock() || time.Since(w.wal.lastRead) < walRetry {
		return nil
	}
	lines := w.serverLog(ctx, r, runner.Began(ctx))
	w.wal.messages = fatalAmong(lines)
	lines = slices.DeleteFunc(lines, func(line string) bool { return !walGone.MatchString(line) })
	first := w.wal.lastRead.IsZero()
	w.wal.lastRead = time.Now()
	if len(lines) == 0 {
		return nil
	}
	last := lines[len(lines)-1]
	if first || last == w.wal.line {
		w.wal.line = last
		return nil
	}
	return w.walGoneError(last)
}
