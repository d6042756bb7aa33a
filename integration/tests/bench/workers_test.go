//go:build bench

package bench

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// usage is resource usage. For workers, memory and cpu are the maximum of any one worker.
type usage struct {
	seen        int
	memory, cpu float64       // MB, seconds
	total       time.Duration // the CPU of all workers and of their children
}

// watchWorkers samples every pgrun worker process a hundred times a second, until ctx ends.
func watchWorkers(ctx context.Context) (u usage) {
	known := map[string]time.Duration{}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			u.seen = len(known)
			for _, cpu := range known {
				u.total += cpu
			}
			return u
		case <-tick.C:
		}
		dirs, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
		for _, dir := range dirs {
			if argv, err := os.ReadFile(dir + "/cmdline"); err != nil || !isWorker(string(argv)) {
				continue
			}
			own, children := cpuTimes(dir)
			known[dir] = max(known[dir], own+children)
			u.memory = max(u.memory, peakRSS(dir))
			u.cpu = max(u.cpu, own.Seconds())
		}
	}
}

func isWorker(cmdline string) bool {
	argv := strings.Split(cmdline, "\x00")
	return len(argv) > 1 && strings.HasPrefix(argv[0], "/var/lib/pgrun/bin/") && argv[1] == "worker"
}

func peakRSS(dir string) float64 {
	status, _ := os.ReadFile(dir + "/status") // empty if the process has exited
	_, after, _ := strings.Cut(string(status), "VmHWM:")
	fields := strings.Fields(after)
	if len(fields) == 0 {
		return 0
	}
	kb, _ := strconv.ParseFloat(fields[0], 64)
	return kb / 1024
}

// cpuTimes returns the CPU time (user plus system) of a process, and that of its reaped children.
func cpuTimes(dir string) (own, children time.Duration) {
	stat, _ := os.ReadFile(dir + "/stat") // empty if the process has exited
	_, after, _ := strings.Cut(string(stat), ") ")
	fields := strings.Fields(after)
	if len(fields) < 15 {
		return 0, 0
	}
	ticks := func(field int) time.Duration {
		n, _ := strconv.Atoi(fields[field])
		return time.Duration(n) * 10 * time.Millisecond
	}
	return ticks(11) + ticks(12), ticks(13) + ticks(14)
}
