package backup

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/pgrun/pgrun/internal/host/procfs"
)

// process is a process of this host.
type process struct {
	procfs.Stat
	pid int
}

// listTrees returns processes with their descendants. It omits what cannot be read, since a process may end any time.
func listTrees(roots ...int) (trees []process) {
	children := map[int][]process{}
	for _, pid := range procfs.Local.ListPIDs() {
		stat, isRunning := procfs.Local.ReadStat(pid)
		switch p := (process{stat, pid}); {
		case !isRunning:
		case slices.Contains(roots, p.pid):
			trees = append(trees, p)
		default:
			children[p.Parent] = append(children[p.Parent], p)
		}
	}
	for i := 0; i < len(trees); i++ {
		trees = append(trees, children[trees[i].pid]...)
	}
	return trees
}

func (p process) readFile(name string) string { return procfs.Local.ReadFile(p.pid, name) }

// parseCounter returns the number in a line "name: 12".
func parseCounter(text, name string) int64 {
	_, value, _ := strings.Cut("\n"+text, "\n"+name+":")
	value, _, _ = strings.Cut(value, "\n")
	return parseNumber(value)
}

// killTree also ends the workers of a program, which would keep its locks if they hang.
func killTree(root *os.Process) error {
	for _, p := range listTrees(root.Pid) {
		_ = syscall.Kill(p.pid, syscall.SIGKILL) // it may have ended
	}
	return root.Kill()
}

// activity is what the programs that this command has started, and a server, have done during a phase.
type activity struct {
	processes []process
	bytesRead int64
	// ioPulse rises while data is read or written. cpuPulse changes whenever a process runs, so it is only for programs
	// that never poll.
	ioPulse, cpuPulse int64
	marks             map[int]ioMark // by PID
}

type ioMark struct{ read, all int64 }

// minPulseBytes is less than a page, and more than an idle server's processes read in many minutes.
const minPulseBytes = 4096

// sample looks at the processes. postmaster is 0 without a server.
func (a *activity) sample(postmaster int) {
	marks := map[int]ioMark{}
	a.processes, a.cpuPulse, a.ioPulse = listTrees(os.Getpid(), postmaster), 1, max(a.ioPulse, 1)
	for _, p := range a.processes {
		if p.pid == os.Getpid() || p.pid == postmaster || p.Name == "pg_ctl" { // these poll
			continue
		}
		a.cpuPulse += p.CPU + parseCounter(p.readFile("status"), "voluntary_ctxt_switches")
		counters, mark := p.readFile("io"), a.marks[p.pid]
		read := max(parseCounter(counters, "rchar"), parseCounter(counters, "read_bytes")) // rchar omits io_uring
		all := read + parseCounter(counters, "wchar")
		if counters == "" { // the kernel does not count I/O
			all = p.CPU * minPulseBytes
		}
		if all-mark.all >= minPulseBytes {
			a.ioPulse, a.bytesRead, mark = a.ioPulse+1, a.bytesRead+read-mark.read, ioMark{read, all}
		}
		marks[p.pid] = mark
	}
	a.marks = marks
}

// findCause returns what held up a process at the last sample, or "".
func (a *activity) findCause() (cause string) {
	for _, p := range a.processes {
		switch p.State {
		case "T", "t":
			return fmt.Sprintf("a signal has stopped process %d (%s)", p.pid, p.Name)
		case "D":
			cause = fmt.Sprintf("process %d (%s) waits for its disk", p.pid, p.Name)
		}
	}
	return cause
}
