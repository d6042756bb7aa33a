package pggauge

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/modules"
)

// Process is a process of the host.
type Process struct {
	PID, Parent int
	Name        string   // of its program, cut to 15 characters
	State       string   // as ps(1) shows it
	Args        []string // PostgreSQL's processes have their title here

	started time.Duration // after the boot
	cpu     int64         // clock ticks that it and its ended children have used
}

func (p Process) isPostgres() bool { return postmaster.IsProgram(p.Name) }

// WithPID selects one process.
func WithPID(pid int) func(Process) bool { return func(p Process) bool { return p.PID == pid } }

// pulseBytes is the I/O that makes a pulse. It is more than a waiting process logs, or sends to keep a connection.
const pulseBytes = 512 << 10

// ReadPulse returns a number that changes while the selected processes or their descendants read, write, or go from
// file to file, as for fsync. Do not select a postmaster: its sessions would give a pulse.
func ReadPulse(ctx context.Context, r modules.Reader, isSelected func(Process) bool) int64 {
	return listProcesses(ctx, r).selectTrees(isSelected).readPulse(ctx, r)
}

type processes []Process

// listProcesses omits what cannot be read, since a process may end at any time.
func listProcesses(ctx context.Context, r modules.Reader) (all processes) {
	names, _ := r.ReadDir(ctx, "/proc")
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		if p, runs := readProcess(ctx, r, pid); runs {
			all = append(all, p)
		}
	}
	return all
}

func readProcess(ctx context.Context, r modules.Reader, pid int) (p Process, runs bool) {
	const tick = 10 * time.Millisecond
	p.PID = pid
	stat, runs := procfs.ParseStat(p.readFile(ctx, r, "stat"))
	if !runs {
		return Process{}, false
	}
	p.Name, p.State, p.Parent = stat.Name, stat.State, stat.Parent
	p.started, p.cpu = time.Duration(stat.Started)*tick, stat.CPU+stat.ChildCPU
	p.Args = strings.Split(strings.TrimRight(p.readFile(ctx, r, "cmdline"), "\x00 "), "\x00")
	return p, true
}

func (p Process) readFile(ctx context.Context, r modules.Reader, name string) string {
	text, _ := r.ReadFile(ctx, fmt.Sprintf("/proc/%d/%s", p.PID, name), 0)
	return string(text)
}

// readStart returns when the process started, or the zero time.
func (p Process) readStart(ctx context.Context, r modules.Reader) time.Time {
	text, _ := r.ReadFile(ctx, "/proc/uptime", 0)
	seconds, _, _ := strings.Cut(string(text), " ")
	uptime, _ := time.ParseDuration(seconds + "s")
	if uptime <= p.started {
		return time.Time{}
	}
	return time.Now().Add(p.started - uptime)
}

// readIO returns the bytes that the process has read and written, without those of children that have ended.
func (p Process) readIO(ctx context.Context, r modules.Reader) (read, written int64) {
	_, _ = fmt.Sscanf(p.readFile(ctx, r, fmt.Sprintf("task/%d/io", p.PID)), "rchar: %d\nwchar: %d", &read, &written)
	return read, written
}

func (p Process) listOpenFiles(ctx context.Context, r modules.Reader) (paths []string) {
	dir := fmt.Sprintf("/proc/%d/fd", p.PID)
	names, _ := r.ReadDir(ctx, dir)
	for _, name := range names {
		if link, _ := r.Lstat(ctx, dir+"/"+name); link != nil && strings.HasPrefix(link.Target, "/") {
			paths = append(paths, link.Target)
		}
	}
	return paths
}

// relationFile matches the files of tables and indexes. A process that only retries opens and closes other files.
var relationFile = regexp.MustCompile(`/(\d+|global)/\d[^/]*$`)

// hashRelations returns a number that changes with the tables and indexes among the paths.
func hashRelations(paths []string) (sum int64) {
	for _, name := range paths {
		if relationFile.MatchString(name) {
			sum += int64(crc32.ChecksumIEEE([]byte(name)))
		}
	}
	return sum
}

func (all processes) readPulse(ctx context.Context, r modules.Reader) int64 {
	pulse := int64(1) // 0 would be unknown
	for _, p := range all {
		read, written := p.readIO(ctx, r)
		pulse += (read+written)/pulseBytes + hashRelations(p.listOpenFiles(ctx, r))
	}
	return pulse
}

func (all processes) keep(isSelected func(Process) bool) processes {
	return slices.DeleteFunc(slices.Clone(all), func(p Process) bool { return !isSelected(p) })
}

// selectRoots returns the selected processes whose parent is not selected.
func (all processes) selectRoots(isSelected func(Process) bool) processes {
	selected := all.keep(isSelected)
	return selected.keep(func(p Process) bool { return !slices.ContainsFunc(selected, WithPID(p.Parent)) })
}

// selectTrees returns the selected processes with their descendants.
func (all processes) selectTrees(isSelected func(Process) bool) processes {
	trees := all.keep(isSelected)
	for i := 0; i < len(trees); i++ {
		for _, p := range all {
			if p.Parent == trees[i].PID && !isSelected(p) {
				trees = append(trees, p)
			}
		}
	}
	return trees
}

// serverTitle matches the title of a background process, after any cluster_name. That of a session, whose role may have
// such a name, goes on with its database.
var serverTitle = regexp.MustCompile(`^postgres: (?:\S+: )?` +
	`(?:(startup|checkpointer|archiver)(?: *$| +(?:recovering|waiting|performing|archiving|last|failed))|(walsender) )`)

// backendType returns "startup", "checkpointer", "archiver", "walsender" or "".
func (p Process) backendType() string {
	if match := serverTitle.FindStringSubmatch(p.Args[0]); match != nil {
		return match[1] + match[2]
	}
	return ""
}
