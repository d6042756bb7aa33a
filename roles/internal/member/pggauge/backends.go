package pggauge

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/modules"
)

// ListChildren returns the processes that one has started.
func ListChildren(ctx context.Context, r modules.Reader, parent int) []Process {
	return listProcesses(ctx, r).keep(func(p Process) bool { return p.Parent == parent })
}

// ReadUsage returns a string that changes whenever a process computes, reads or writes, or "" if it has ended.
func ReadUsage(ctx context.Context, r modules.Reader, pid int) string {
	p, runs := readProcess(ctx, r, pid)
	if !runs {
		return ""
	}
	return fmt.Sprint(p.cpu, " ", p.readFile(ctx, r, "io"))
}

// StartTicks returns the field 22 of the process's stat file. It tells the process from a later one with its PID.
func (p Process) StartTicks() int64 { return p.started.Milliseconds() / 10 }
