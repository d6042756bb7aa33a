package worker

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

// lockWatch lets a check notice that a real run has overtaken it. A run of any release writes its name into the lock
// file before it changes anything, so the check also notices a run that has ended already.
type lockWatch struct {
	file     *os.File
	owner    string
	modified time.Time

	mu      sync.Mutex
	failure error
	stop    context.CancelCauseFunc // ends the current work
}

// watchLock fails or waits like takeLock if a real run holds the host, but leaves the lock free.
func watchLock(ctx context.Context, path string, wait bool) (*lockWatch, error) {
	f, err := openLocked(ctx, path, true, wait)
	if err != nil {
		return nil, err
	}
	w := &lockWatch{file: f, owner: readOwner(f), modified: readModTime(f)}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_UN); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("cannot unlock %s: %w", path, err)
	}
	return w, nil
}

func readModTime(f *os.File) time.Time {
	info, err := f.Stat()
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// check returns an error once another run has taken the lock. w is nil in a real run.
func (w *lockWatch) check() error {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if owner := readOwner(w.file); owner != w.owner || !readModTime(w.file).Equal(w.modified) {
		w.failure = advice.KindLocked.Wrap(fmt.Errorf("another run has locked this host during the check: %s", owner))
	}
	if w.failure != nil && w.stop != nil {
		w.stop(w.failure)
	}
	return w.failure
}

// attach returns a context in which an overtaken check begins no further step. That matters most for a task with
// `check_mode: false`, which may change the host.
func (w *lockWatch) attach(ctx context.Context) context.Context {
	if w == nil {
		return ctx
	}
	w.mu.Lock()
	ctx, w.stop = context.WithCancelCause(ctx)
	w.mu.Unlock()
	_ = w.check() // the reply reports it
	return ctx
}

// sendUnlessOvertaken drops the events of an overtaken check, which may show another run's work as drift.
func (s *session) sendUnlessOvertaken(e runner.Event) {
	if s.watch.check() == nil {
		s.sendEvent(e)
	}
}

// failIfOvertaken replaces the result of an overtaken check's work.
func (s *session) failIfOvertaken(reply wire.Reply) wire.Reply {
	switch failure := s.engine.Failure(s.watch.check()); {
	case failure == nil:
	case reply.Surveyed != nil:
		reply.Surveyed = &wire.Surveyed{Failure: failure}
	default:
		reply.Done = &wire.Done{Failure: failure}
	}
	return reply
}
