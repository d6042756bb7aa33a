package memberwatch

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
)

// Watch monitors this host's member during a wait. The operator or the run may just have fixed a problem, so only
// attempts that fail after the first check count.
type Watch struct {
	Member
	Loop time.Duration // Patroni's loop_wait
	// Grace is how long to tolerate the leader refusing a clone's connections. The same run may be about to configure the
	// leader with this host's address or a new password.
	Grace time.Duration
	// EndOnCause, if set, finds the causes outside this member: see runner.Observer.EndOnCause.
	EndOnCause func(context.Context, modules.Reader) error

	began time.Time // time of the first check
	read  time.Time // when the logs were last read
	start failedStart
	wal   missingWAL
	copy  failedCopies
}

const (
	// attemptDuration is how long it may take for an attempt to fail and for Patroni to report the failure.
	attemptDuration = 3 * time.Second
	// readEvery is shorter than the delay after which systemd restarts Patroni.
	readEvery = 2 * time.Second
	// copyRetry is longer than Patroni's pause between two copy attempts, not counting loop_wait.
	copyRetry = 15 * time.Second
	// walRetry is longer than PostgreSQL's pause between two requests for WAL (wal_retrieve_retry_interval), even if that
	// setting is at PostgreSQL's default of 5 s.
	walRetry = 6 * time.Second
)

// Failed reports why the member is failing, for use as modules.Until.Failed. The error is marked as modules.Hopeless if
// waiting longer would not help.
func (w *Watch) Failed(ctx context.Context, r modules.Reader) error {
	if err := w.Hopeless(ctx, r); err != nil {
		return err
	}
	if len(w.wal.messages) > 0 {
		return fmt.Errorf("the server logged: %s", strings.Join(w.wal.messages, "; "))
	}
	return w.copy.lastError(w.View.Host.Name)
}

// FailedToLead is like Failed, but is used while waiting for any member to become the leader. It ignores a failure of
// this host's server as long as another member can still become the leader.
func (w *Watch) FailedToLead(ctx context.Context, r modules.Reader) error {
	if _, err := rest.Of(w.View.Host).Node(ctx, r); err == nil && w.canOtherLead(ctx, r) {
		return w.checkCluster(ctx, r)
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
	return w.checkCluster(ctx, r)
}

func (w *Watch) checkCluster(ctx context.Context, r modules.Reader) error {
	if w.EndOnCause == nil {
		return nil
	}
	return w.EndOnCause(ctx, r)
}

// CopyGoesOn reports whether the member's running clone can be left to finish unattended. It returns an error if the
// clone has already failed and started over.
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
		if !isRewinding(journald.Read(ctx, r, conf.Unit, platform.Began(ctx))) {
			return w.WithLog(ctx, r, platform.Began(ctx), errNoStart)
		}
		w.start = failedStart{}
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

// failedStart tracks a server that fails to start. Patroni retries in each HA loop; between retries it reports the
// state of the last attempt.
type failedStart struct {
	since time.Time // when a failed start was first seen
	again bool      // Patroni has tried again since
}

// hasFailedTwice reports whether PostgreSQL has failed to start twice, or has stayed failed for a whole Patroni loop. n
// is zero if Patroni does not respond.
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

// isRewinding reports whether Patroni's log shows a pg_rewind that the server has yet to start from. Until then,
// Patroni reports the start that failed before it.
func isRewinding(lines []string) bool {
	for _, line := range slices.Backward(lines) {
		switch {
		case strings.Contains(line, "running pg_rewind"), strings.Contains(line, "pg_rewind exit code=0"):
			return true
		case strings.Contains(line, "pg_rewind exit code="), strings.Contains(line, "postmaster pid="):
			return false
		}
	}
	return false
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

// isPersistent reports whether at least two attempts to clone the leader have failed. Refused connections count only if
// the failures have gone on for the whole grace period.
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

// checkMissingWAL returns an error if the replica was offline for so long that the WAL it needs is gone. Such a replica
// logs the error repeatedly, so the error counts only once a new occurrence appears during the wait. That must
// be for the same segment: a replica that replays from a slow archive tries streaming now and then.
func (w *Watch) checkMissingWAL(ctx context.Context, r modules.Reader, n rest.Node) error {
	if n.HoldsLock() || time.Since(w.wal.lastRead) < walRetry {
		return nil
	}
	lines := w.serverLog(ctx, r, platform.Began(ctx))
	w.wal.messages = ListTexts(fatalAmong(lines))
	lines = keepGoneWAL(lines)
	w.wal.lastRead = time.Now()
	if len(lines) == 0 {
		return nil
	}
	last := lines[len(lines)-1]
	if last == w.wal.line || findGoneWAL(last) != findGoneWAL(w.wal.line) {
		w.wal.line = last
		return nil
	}
	return w.walGoneError(last)
}
