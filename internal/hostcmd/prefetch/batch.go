package prefetch

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

const (
	// lockPath is locked by the running batch, which gets it as its standard input.
	lockPath = Dir + "/batch"
	// exitWait is how long a killed process may take to exit. One that hangs in a network file system never does.
	exitWait = 200 * time.Millisecond
	// batchInterval is how often a batch looks at the recovery, and at its segments.
	batchInterval = 100 * time.Millisecond
)

// IdentifyRecovery returns a string that only this run of PostgreSQL's startup process has, or "" if it has ended.
// That process leads the session in which restore_command runs.
func IdentifyRecovery() string {
	session, _ := unix.Getsid(0)
	boot := osfile.Text("/proc/sys/kernel/random/boot_id")
	process, isRunning := procfs.Local.ReadStat(session)
	if boot == "" || !isRunning {
		return ""
	}
	return fmt.Sprintf("%s %d %d", boot, session, process.Started)
}

// startBatch fetches segments in the background. pgBackRest stops at the first one that is missing.
func (s *Spool) startBatch(names []string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	data, err := syscall.Getwd()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.segmentDir(), 0o700); err != nil {
		return err
	}
	lock, err := os.OpenFile(lockPath, os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return err
	}
	dir := data + "/" + s.orderDir()
	// archive-get:async is the process that archive-async would start.
	c := exec.Command(self, slices.Concat([]string{
		helper.Prefix, Batch().Name, s.segmentDir(), "archive-get:async", "--stanza=" + s.source.Stanza,
		fmt.Sprint("--repo=", s.state.Repository), "--archive-async", "--spool-path=" + dir, "--lock-path=" + dir,
		"--log-level-file=off",
	}, s.source.Options, names)...)
	// Replay is one process, and sets the pace. While it has segments left, it gets the CPU first.
	if s.state.Next < s.state.End {
		c = exec.Command("nice", c.Args...)
	}
	c.Stdin, c.Stderr = lock, os.Stderr // the server's log
	if err := c.Start(); err != nil {
		return err
	}
	s.state.Batch = int64(c.Process.Pid)
	return nil
}

func (s *Spool) isFetching() bool {
	lock, err := os.Open(lockPath)
	if err != nil {
		return false
	}
	defer lock.Close()
	return s.state.Batch > 0 && unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil
}

// stopBatch ends the running batch.
//
// Bounded: its processes are killed.
func (s *Spool) stopBatch() {
	if !s.isFetching() {
		return
	}
	_ = unix.Kill(int(s.state.Batch), unix.SIGTERM) // it may just have ended
	for began := time.Now(); s.isFetching() && time.Since(began) < 2*exitWait; {
		time.Sleep(pollInterval)
	}
	s.state.Batch = 0
}

// Batch is `prefetch-wal DIRECTORY ARGUMENT...`, which runs pgBackRest for no longer than the recovery lasts. It stays
// in the startup process's group, to get the signals of a shutdown.
func Batch() helper.Command { return helper.Command{Name: "prefetch-wal", Needs: 2, Run: runBatch} }

// Gauge: the request that waits for a segment watches Spool.CountBytes, and stops the batch.
func runBatch(ctx context.Context, args []string, _ helper.Stdio) (int, error) {
	ctx, stop := signal.NotifyContext(ctx, unix.SIGTERM, unix.SIGQUIT, unix.SIGINT, unix.SIGABRT)
	defer stop()
	c := exec.Command("pgbackrest", args[1:]...)
	c.Stdout, c.Stderr = os.Stderr, os.Stderr
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that its workers can be killed with it
	if err := c.Start(); err != nil {
		return 1, err
	}
	running, markEnded := context.WithCancel(ctx)
	defer markEnded()
	ended := make(chan struct{})
	go func() {
		_ = c.Wait() // it has logged its error
		markEnded()
		close(ended)
	}()
	go func() {
		flushSegments(running, args[0])
		stop()
	}()
	// A signal ends the batch as the end of the recovery does.
	_ = poll.Until(ctx, poll.Sleep, batchInterval, poll.NoTimeout, func() (bool, error) {
		return IdentifyRecovery() == "", nil
	})
	_ = unix.Kill(-c.Process.Pid, unix.SIGKILL) // a failure may have left workers too
	select {
	case <-ended:
	case <-time.After(exitWait):
	}
	return 0, nil
}

// flushSegments writes segments to disk as they arrive, and a last time when ctx is done. PostgreSQL syncs each one
// before it replays it, and need not wait for the disk then.
//
// Bounded: it ends with the batch.
func flushSegments(ctx context.Context, dir string) {
	isStarted := map[string]bool{}
	for isLast := false; !isLast; _ = poll.Sleep(ctx, batchInterval) {
		isLast = ctx.Err() != nil
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			if wal.IsSegment(e.Name()) && !isStarted[e.Name()] {
				isStarted[e.Name()] = true
				startWriteback(dir + e.Name())
			}
		}
	}
}
