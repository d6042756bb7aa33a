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

// usage is the most that any one worker took.
type usage struct {
	seen        int
	memory, cpu float64       // MB, seconds
	total       time.Duration // the CPU of all workers and of their children
}

// watch looks at every process named pgrun worker, a hundred times a second, until ctx ends.
func watch(ctx context.Context) (u usage) {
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
		folders, _ := filepath.Glob("/proc/[0-9]*") // the pattern is right
		for _, folder := range folders {
			if argv, err := os.ReadFile(folder + "/cmdline"); err != nil || !isWorker(string(argv)) {
				continue
			}
			own, children := cpuTimes(folder)
			known[folder] = max(known[folder], own+children)
			u.memory = max(u.memory, highWater(folder))
			u.cpu = max(u.cpu, own.Seconds())
		}
	}
}

func isWorker(cmdline string) bool {
	argv := strings.Split(cmdline, "\x00")
	return len(argv) > 1 && strings.HasPrefix(argv[0], "/var/lib/pgrun/bin/") && argv[1] == "worker"
}

func highWater(folder string) float64 {
	status, _ := os.ReadFile(folder + "/status") // ended since: nothing to add
	_, after, _ := strings.Cut(string(status), "VmHWM:")
	fields := strings.Fields(after)
	if len(fields) == 0 {
		return 0
	}
	kb, _ := strconv.ParseFloat(fields[0], 64)
	return kb / 1024
}

// cpuTimes returns the user and system time of a process, and that of the children which it has waited for.
func cpuTimes(dir string) (own, children time.Duration) {
	stat, _ := os.ReadFile(dir + "/stat") // ended since: nothing to add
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
