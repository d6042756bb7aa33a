package upkeep

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/modules"
)

// server is the PostgreSQL that may run on a data directory.
type server struct {
	proc   procfs.Dir
	data   string
	signal func(pid int, signal syscall.Signal) error
}

// process is a child of the postmaster.
type process struct {
	pid   int
	title string
	state string // "S" if it sleeps, "D" if it waits for a disk
	ticks int64  // its CPU time
}

// findPostmaster returns 0 if no server runs.
func (s server) findPostmaster() (pid int, isStopping bool) {
	file, _ := postmaster.ReadLocal(s.data)
	if file.PID == 0 || file.IsSingleUser {
		return 0, false
	}
	data, _ := os.Stat(s.data)
	directory, _ := os.Stat(s.proc.Path(file.PID, "cwd"))
	if !os.SameFile(data, directory) { // the file is stale, and the PID may be another server's
		return 0, false
	}
	return file.PID, file.Status == "stopping"
}

func (s server) listChildren(parent int) (children []process) {
	for _, pid := range s.proc.ListPIDs() {
		if p, _ := s.proc.ReadStat(pid); postmaster.IsProgram(p.Name) && p.Parent == parent {
			title := strings.TrimRight(s.proc.ReadFile(pid, "cmdline"), "\x00 ")
			children = append(children, process{pid: pid, title: title, state: p.State, ticks: p.CPU})
		}
	}
	return children
}

func (p process) isLogger() bool { return strings.HasSuffix(p.title, ": logger") }

// reopenLog signals the logger itself. `pg_ctl logrotate` would have to create a file, on a disk that may be full.
func (s server) reopenLog() error {
	pid, _ := s.findPostmaster()
	if pid == 0 {
		return nil
	}
	children := s.listChildren(pid)
	if i := slices.IndexFunc(children, process.isLogger); i >= 0 {
		return s.signal(children[i].pid, syscall.SIGUSR1)
	}
	return nil
}

// idleTime is how long a checkpointer must sleep. Once it is told to shut down, it sleeps only for WAL senders.
const idleTime = 10 * time.Second

// endStuckShutdown ends a shutdown that was requested between a crash and its replay. The postmaster then waits for a
// checkpointer that it never tells to exit. The data needs a crash recovery anyway.
//
// Bounded: it watches for idleTime.
func (s server) endStuckShutdown(ctx context.Context, out io.Writer) error {
	pid, isStopping := s.findPostmaster()
	if !isStopping {
		return nil
	}
	lasting := slices.DeleteFunc(s.listChildren(pid), func(p process) bool {
		return p.isLogger() || strings.Contains(p.title, ": io worker ")
	})
	i := slices.IndexFunc(lasting, func(p process) bool { return strings.HasSuffix(p.title, ": checkpointer") })
	if i < 0 || lasting[i].state != "S" {
		return nil
	}
	checkpointer := lasting[i]
	for end := time.Now().Add(idleTime); time.Now().Before(end); {
		if err := modules.Pause(ctx, idleTime/20); err != nil {
			return err
		}
		now := s.listChildren(pid)
		if !slices.Contains(now, checkpointer) { // it has worked, or exited
			return nil
		}
		// Each rejected connection is a child for a moment. Any other may have kept the checkpointer waiting until now.
		lasting = slices.DeleteFunc(lasting, func(p process) bool {
			return !slices.ContainsFunc(now, func(other process) bool { return other.pid == p.pid })
		})
		if len(lasting) > 1 {
			return nil
		}
	}
	fmt.Fprintln(out, "PostgreSQL waits for a checkpointer that will never exit: requesting an immediate shutdown")
	return s.signal(pid, syscall.SIGQUIT)
}
