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

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// LockPath is the host's lock file. It allows either one real run or any number of check-mode runs at a time. The
// kernel releases the lock no matter how the worker exits.
const LockPath = "/run/pgrun/lock"

// orphanedSuffix is appended to the lock owner when the controller was killed or lost its connection.
const orphanedSuffix = "; its controller is gone, and the host is free as soon as the present step has ended"

func lockedError(f *os.File) error {
	return &runner.FailureError{Kind: runner.KindLocked, Err: fmt.Errorf("another run has locked this host: %s",
		readOwner(f))}
}

func hintRoot(err error) error {
	if errors.Is(err, os.ErrPermission) && os.Geteuid() != 0 {
		return modules.Hint(err, "roles need root on this host: start pgrun as root, or as a user who may use sudo")
	}
	return err
}

// takeLock takes the host lock. Several runs in check mode can hold it at once by passing shared. If the lock is busy
// and wait is true, takeLock retries until ctx is canceled. If wait is false, it fails at once.
func takeLock(ctx context.Context, path, owner string, shared, wait bool) (*hostLock, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, hintRoot(fmt.Errorf("cannot create the lock directory: %w", err))
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, hintRoot(fmt.Errorf("cannot open the lock file: %w", err))
	}
	for {
		err := tryFlock(f, shared)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.EWOULDBLOCK) {
			_ = f.Close()
			return nil, fmt.Errorf("cannot lock %s: %w", path, err)
		}
		if !wait {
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
	if shared {
		owner = "a check (" + owner + ")"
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
