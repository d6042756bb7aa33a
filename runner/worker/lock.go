package worker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// LockPath is the host's lock file. A real run holds it, and a check only watches it. The kernel releases the lock no
// matter how the worker exits.
const LockPath = "/run/pgrun/lock"

// orphanedSuffix is appended to the lock owner when the controller was killed or lost its connection.
const orphanedSuffix = "; its controller is gone, and the host is free as soon as the present step has ended"

func lockedError(f *os.File) error {
	return advice.KindLocked.Wrap(fmt.Errorf("another run has locked this host: %s",
		readOwner(f)))
}

func hintRoot(err error) error {
	if errors.Is(err, os.ErrPermission) && os.Geteuid() != 0 {
		return modules.Hint(err, "roles need root on this host; start pgrun as root, or as a user who may use sudo")
	}
	return err
}

// sharedLockTimeout is how long a real run waits for a shared lock to end. A check holds one for an instant. A check of
// pgrun 0.6.0 or earlier holds one until it ends.
const sharedLockTimeout = 2 * time.Second

// openLocked opens and locks the lock file. If another run holds the lock and wait is true, openLocked retries until
// ctx is canceled.
func openLocked(ctx context.Context, path string, shared, wait bool) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, hintRoot(fmt.Errorf("cannot create the lock directory: %w", err))
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, hintRoot(fmt.Errorf("cannot open the lock file: %w", err))
	}
	for began := time.Now(); ; {
		err := tryFlock(f, shared)
		if err == nil {
			return f, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) {
			_ = f.Close()
			return nil, fmt.Errorf("cannot lock %s: %w", path, err)
		}
		if !wait && (time.Since(began) > sharedLockTimeout || isHeldExclusively(f)) {
			defer f.Close()
			return nil, lockedError(f)
		}
		select {
		case <-ctx.Done():
			defer f.Close()
			return nil, lockedError(f)
		case <-time.After(250 * time.Millisecond): // poll, because a context cannot cancel a blocking flock
		}
	}
}

func isHeldExclusively(f *os.File) bool {
	if err := tryFlock(f, true); err != nil {
		return true
	}
	return unix.Flock(int(f.Fd()), unix.LOCK_UN) != nil
}

// takeLock takes the host lock for a real run.
func takeLock(ctx context.Context, path, owner string, wait bool) (*hostLock, error) {
	f, err := openLocked(ctx, path, false, wait)
	if err != nil {
		return nil, err
	}
	if err := writeOwner(f, owner); err != nil {
		_ = f.Close()
		return nil, err
	}
	lock := &hostLock{file: f}
	context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), errGone) {
			lock.setOrphaned(owner + orphanedSuffix)
		}
	})
	return lock, nil
}

// hostLock is a held lock. Its mutex keeps Close from overlapping with a write, so the lock is always released when
// Close returns. A file that is closed during a write would stay locked until the write finishes.
type hostLock struct {
	mu   sync.Mutex
	file *os.File
	// orphaned is the owner once its controller is gone, and step is what the worker still does.
	orphaned, step string
}

func (l *hostLock) setOrphaned(owner string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.orphaned = owner
	l.rewriteOwner()
}

// noteStep lets a run that is locked out see which step it waits for, and how far that is.
func (l *hostLock) noteStep(e runner.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.step = ""; e.Event == runner.EventStart {
		l.step = " (" + strings.TrimSuffix(e.Step+": "+e.Why, ": ") + ")"
	}
	l.rewriteOwner()
}

func (l *hostLock) rewriteOwner() {
	if l.orphaned != "" {
		_ = writeOwner(l.file, l.orphaned+l.step) // fails only after the release, when the owner no longer matters
	}
}

func (l *hostLock) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.file.Close()
}

func tryFlock(f *os.File, shared bool) error {
	how := unix.LOCK_EX
	if shared {
		how = unix.LOCK_SH
	}
	for {
		if err := unix.Flock(int(f.Fd()), how|unix.LOCK_NB); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

func writeOwner(f *os.File, owner string) error {
	if err := f.Truncate(0); err != nil {
		return fmt.Errorf("cannot write the owner to the lock file: %w", err)
	}
	if _, err := f.WriteAt([]byte(owner+"\n"), 0); err != nil {
		return fmt.Errorf("cannot write the owner to the lock file: %w", err)
	}
	return nil
}

func readOwner(f *os.File) string {
	text := make([]byte, 512)
	n, _ := f.ReadAt(text, 0)
	if owner := strings.TrimSpace(string(text[:n])); owner != "" {
		return owner
	}
	return "unknown"
}
