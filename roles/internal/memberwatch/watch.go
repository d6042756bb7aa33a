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

// Watch watches this host's member during a wait. The operator or the run may just have removed
// a cause, so only attempts count that fail after the first look.
type Watch struct {
	Member
	Loop time.Duration // Patroni's loop_wait
	// Grace is how long the leader may refuse the connections of a copy: the same run may be
	// about to give it this host's address, or a new password.
	Grace time.Duration

	began time.Time // of the first look
	read  time.Time // when the logs were last read
	start failedStart
	wal   missingWAL
	copy  failedCopies
}

const (
	// tryTakes is how long a failing attempt may take until Patroni reports it.
	tryTakes = 3 * time.Second
	// readEvery is shorter than the pause after which systemd starts Patroni again.
	readEvery = 2 * time.Second
	// copyRetry is longer than Patroni pauses between two attempts to copy, without its loop.
	copyRetry = 15 * time.Second
	// walRetry is longer than PostgreSQL waits between two requests for WAL
	// (wal_retrieve_retry_interval), even with its own default of 5 s.
	walRetry = 6 * time.Second
)

// Failed is for modules.Until. Its error is hopeless when waiting longer would not help.
func (w *Watch) Failed(ctx context.Context, r modules.Reader) error {
	if err := w.Hopeless(ctx, r); err != nil {
		return err
	}
	if len(w.wal.said) > 0 {
		return fmt.Errorf("the server said: %s", strings.Join(w.wal.said, "; "))
	}
	return w.copy.err(w.View.Host.Name)
}

// FailedToLead is Failed for a wait for any leader. A server that does not start is no failure
// of that wait while another member may still lead.
func (w *Watch) FailedToLead(ctx context.Context, r modules.Reader) error {
	if _, err := rest.Of(w.View.Host).Node(ctx, r); err == nil && w.anotherMayLead(ctx, r) {
		return nil
	}
	return w.Failed(ctx, r)
}

func (w *Watch) anotherMayLead(ctx context.Context, r modules.Reader) bool {
	snapshot := rest.TakeSnapshot(ctx, r, w.View.Group("postgres"))
	for name, n := range snapshot.Nodes {
		if name != w.View.Host.Name && n.State != startFailed {
			return true
		}
	}
	return len(snapshot.Silent) > 0
}

// Hopeless returns an error that ends a wait, or none.
func (w *Watch) Hopeless(ctx context.Context, r modules.Reader) error {
	if err := w.look(ctx, r); err != nil {
		return modules.Hopeless(err)
	}
	return nil
}

// CopyGoesOn reports whether a member that says that it copies may be left to it. The error is
// that of a copy that has started over.
func (w *Watch) CopyGoesOn(ctx context.Context, r modules.Reader) (bool, error) {
	w.copy.note(readCopies(ctx, r, w.since()))
	if w.copy.broken > 0 {
		return false, modules.Hopeless(w.copy.err(w.View.Host.Name))
	}
	return w.copy.failed() == 0 || time.Since(w.copy.last) > w.Loop+copyRetry, nil
}

func (w *Watch) since() time.Time {
	if w.began.IsZero() {
		w.began = time.Now()
	}
	return time.Now().Add(-time.Since(w.began)) // as the clock shows it now
}

func (w *Watch) look(ctx context.Context, r modules.Reader) error {
	since := w.since()
	n, err := rest.Of(w.View.Host).Node(ctx, r)
	if !n.Up() || n.Started != w.wal.server {
		w.wal = missingWAL{server: n.Started}
	}
	if w.start.twice(n, w.Loop+tryTakes) {
		return w.WithLog(ctx, r, runner.Began(ctx), errNoStart)
	}
	if n.Up() {
		w.copy = failedCopies{}
		return w.starving(ctx, r, n)
	}
	if time.Since(w.read) < readEvery {
		return nil
	}
	w.read = time.Now()
	if err != nil {
		return w.dying(ctx, r, since)
	}
	w.copy.note(readCopies(ctx, r, since))
	if w.copy.lasts(w.Grace) {
		return w.copy.err(w.View.Host.Name)
	}
	return cmp.Or(w.halfCopied(ctx, r, since), w.crashing(ctx, r, since))
}

const startFailed = "start failed"

// failedStart follows a server that does not start. Patroni tries again in each loop, and reports
// the last attempt until then.
type failedStart struct {
	since time.Time // when a failed start was first seen
	again bool      // Patroni has tried again since
}

// twice reports whether the next attempt has failed too. n is zero if Patroni does not answer.
func (s *failedStart) twice(n rest.Node, loop time.Duration) bool {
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

// failedCopies are failed copies, and when the first and the last were seen.
type failedCopies struct {
	copies
	first, last time.Time
}

func (f *failedCopies) note(now copies) {
	if now.failed() > f.failed() {
		if f.last = time.Now(); f.failed() == 0 {
			f.first = f.last
		}
	}
	f.copies = now
}

// lasts reports whether the attempt after a failure has failed too.
func (f *failedCopies) lasts(grace time.Duration) bool {
	return f.broken >= 2 || f.refused >= 2 && f.last.Sub(f.first) >= grace
}

// missingWAL is what a running replica has said about WAL that no longer exists.
type missingWAL struct {
	server string    // when it was started
	asked  time.Time // when its log was last read
	line   string
	said   []string // its last fatal messages of any kind, such as a refused password
}

// starving reports a replica that was away for too long. Such a replica asks for the missing WAL
// again and again, so the message is current if a newer one follows the first.
func (w *Watch) starving(ctx context.Context, r modules.Reader, n rest.Node) error {
	if n.HoldsLock() || time.Since(w.wal.asked) < walRetry {
		return nil
	}
	lines := w.serverLog(ctx, r, runner.Began(ctx))
	w.wal.said = fatalAmong(lines)
	lines = slices.DeleteFunc(lines, func(line string) bool { return !walGone.MatchString(line) })
	first := w.wal.asked.IsZero()
	w.wal.asked = time.Now()
	if len(lines) == 0 {
		return nil
	}
	last := lines[len(lines)-1]
	if first || last == w.wal.line {
		w.wal.line = last
		return nil
	}
	return w.starved(last)
}
