package apt

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// aptLocks returns the lock files of apt and dpkg. They are locked with fcntl, so
// /proc/locks lists them.
func aptLocks() []string {
	return []string{
		"/var/lib/dpkg/lock-frontend", "/var/lib/dpkg/lock",
		"/var/lib/apt/lists/lock", "/var/cache/apt/archives/lock",
	}
}

// awaitApt waits until no other package manager is running, including an apt started by an earlier run.
func awaitApt(ctx context.Context, h modules.Host, timeout time.Duration) error {
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	holder := "unknown"
	for {
		now, err := aptHolder(waiting, h)
		switch {
		case waiting.Err() != nil:
		case err != nil:
			return err
		case now == "":
			return nil
		default:
			holder = now
			modules.Status(ctx, "%s; waiting up to %s", holder, timeout)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-waiting.Done():
			return modules.Hint(fmt.Errorf("another package manager is still running after %s: %s", timeout, holder),
				"wait for it to finish, or find out what blocks it: systemctl status %s; ps -p <pid>", aptUnit)
		case <-time.After(time.Second):
		}
	}
}

// aptHolder describes the process that holds one of the locks, or returns "" if there is none.
func aptHolder(ctx context.Context, r modules.Reader) (string, error) {
	for _, pid := range writeLockHolders(ctx, r) {
		lock, err := findOpenLock(ctx, r, pid)
		if err != nil {
			return "", err
		}
		if lock != "" {
			return fmt.Sprintf("pid %d (%s) holds %s", pid, commandOf(ctx, r, pid), lock), nil
		}
	}
	unit, err := r.Unit(ctx, aptUnit)
	if err != nil {
		return "", err
	}
	if unit.Running() {
		return "an earlier run's " + aptUnit, nil
	}
	return "", nil
}

// writeLockHolders lists the processes that hold a POSIX write lock.
func writeLockHolders(ctx context.Context, r modules.Reader) []int {
	text, err := r.ReadFile(ctx, "/proc/locks", modules.MaxFile)
	if err != nil {
		return nil // apt itself waits for its locks
	}
	var pids []int
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line) // 1: POSIX ADVISORY WRITE 812 00:2e:1234 0 EOF
		if len(f) < 6 || f[1] != "POSIX" || f[3] != "WRITE" {
			continue
		}
		if pid, err := strconv.Atoi(f[4]); err == nil && pid > 0 && !slices.Contains(pids, pid) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// findOpenLock returns the apt lock file that a process has open, or "" if it has none or has exited.
func findOpenLock(ctx context.Context, r modules.Reader, pid int) (string, error) {
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	names, err := r.ReadDir(ctx, dir)
	if err != nil {
		return "", ctx.Err()
	}
	for _, name := range names {
		stat, err := r.Lstat(ctx, dir+"/"+name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return "", err
		}
		if slices.Contains(aptLocks(), stat.Target) {
			return stat.Target, nil
		}
	}
	return "", nil
}

func commandOf(ctx context.Context, r modules.Reader, pid int) string {
	text, err := r.ReadFile(ctx, fmt.Sprintf("/proc/%d/cmdline", pid), 0)
	if err != nil || len(text) == 0 {
		return "ended"
	}
	return strings.TrimSpace(strings.ReplaceAll(string(text), "\x00", " "))
}
