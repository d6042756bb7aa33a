// Package procfs reads processes from /proc.
package procfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"syscall"

	"github.com/pgrun/pgrun/modules"
)

// Stat is the content of /proc/PID/stat. Times are in clock ticks.
type Stat struct {
	Name     string // of the program, cut to 15 characters
	State    string // as ps(1) shows it
	Parent   int
	CPU      int64
	ChildCPU int64 // of the children that have ended
	Started  int64 // after the boot
}

// ParseStat parses /proc/PID/stat. A zombie does not run, nor does a process whose file is empty because it is gone.
func ParseStat(text string) (s Stat, isRunning bool) {
	const state, parent, user, system, childUser, childSystem, start = 0, 1, 11, 12, 13, 14, 19
	open, end := strings.IndexByte(text, '('), strings.LastIndexByte(text, ')') // the name may contain both
	fields := strings.Fields(text[end+1:])
	if open < 0 || end < open || len(fields) == 0 {
		return Stat{}, false
	}
	var n [start + 1]int64
	for i := range min(len(n), len(fields)) {
		n[i], _ = strconv.ParseInt(fields[i], 10, 64)
	}
	return Stat{
		Name: text[open+1 : end], State: fields[state], Parent: int(n[parent]),
		CPU: n[user] + n[system], ChildCPU: n[childUser] + n[childSystem], Started: n[start],
	}, fields[state] != "Z"
}

// Find returns the first process that matches, or 0. An error about a process that still exists ends the search, since
// that process may be the one.
func Find(ctx context.Context, r modules.Reader, matches func(pid int) (bool, error)) (int, error) {
	names, err := r.ReadDir(ctx, "/proc")
	if err != nil {
		return 0, err
	}
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		found, err := matches(pid)
		if err != nil {
			if left, _ := r.ReadDir(ctx, "/proc/"+name); len(left) == 0 { // it has just exited
				continue
			}
			return 0, fmt.Errorf("cannot determine whether a process uses the data: %w", err)
		}
		if found {
			return pid, nil
		}
	}
	return 0, nil
}

// ReadFile returns a file of a process, or "" if the process is gone.
func ReadFile(ctx context.Context, r modules.Reader, pid int, name string) (string, error) {
	text, err := r.ReadFile(ctx, fmt.Sprintf("/proc/%d/%s", pid, name), 0)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
		return "", nil
	}
	return string(text), err
}

// ParseMeminfo returns the numbers of /proc/meminfo, by their names with the colon. Sizes are in KiB.
func ParseMeminfo(text []byte) map[string]int64 {
	numbers := map[string]int64{}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 {
			numbers[fields[0]], _ = strconv.ParseInt(fields[1], 10, 64) // the kernel writes numbers
		}
	}
	return numbers
}
