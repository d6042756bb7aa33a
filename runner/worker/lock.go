package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/runner"
)

// LockPath is the lock of a host: one run at a time, or any number of checks.
// The kernel frees it when the worker ends, however it ends.
const LockPath = "/run/pgrun/lock"

// orphaned is said of a run whose controller was killed or lost its connection.
const orphaned = "; its controller is gone, and the host is free as soon as the present step has ended"

func held(f *os.File) error {
	return &runner.FailureError{Kind: runner.KindLocked, Err: fmt.Errorf("another run holds this host: %s", readOwner(f))}
}

// takeLock locks the host, or shares the lock with other checks. If another run
// holds the lock, takeLock fails at once, or with wait when ctx ends.
func takeLock(ctx context.Context, path, owner string, shared, wait bool) (io.Closer, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("make the lock's folder: %w", err)
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open the lock: %w", err)
	}
	for {
		err := flock(f, shared)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.EWOULDBLOCK) {
			_ = f.Close()
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		if !wait {
			defer f.Close()
			return nil, held(f)
		}
		select {
		case <-ctx.Done():
			defer f.Close()
			return nil, held(f)
		case <-time.After(250 * time.Millisecond): // flock has no wait that a context can end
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
			lock.rename(owner + orphaned)
		}
	})
	return lock, nil
}

// hostLock is a lock that was taken. It is free when Close returns: a file that
// is closed during a write would stay locked until the write has ended.
type hostLock struct {
	mu   sync.Mutex
	file *os.File
}

func (l *hostLock) rename(owner string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = writeOwner(l.file, owner) // fails if the lock was freed, and then nobody reads it
}

func (l *hostLock) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.file.Close()
}

func flock(f *os.File, shared bool) error {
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
		return fmt.Errorf("write the lock's owner: %w", err)
	}
	if _, err := f.WriteAt([]byte(owner+"\n"), 0); err != nil {
		return fmt.Errorf("write the lock's owner: %w", err)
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
