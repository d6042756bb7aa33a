package worker

import (
	"context"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
)

var ownerProcess = regexp.MustCompile(`, process (\d+),`)

// timerRun is the site.yml that an instance's own timer may be running. It is repeated for as long as it fails, so
// during an outage it would keep the operator out of nearly every host.
type timerRun struct{ lockPath, proc string }

func awaitTimer(ctx context.Context, lockPath string, rule wire.TimerRule) {
	if rule != "" {
		timerRun{lockPath, "/proc"}.awaitEnd(ctx, rule == wire.InterruptTimer)
	}
}

// findProcess returns the run's process if it holds the host's lock, and otherwise 0.
func (r timerRun) findProcess() int {
	f, err := os.Open(r.lockPath)
	if err != nil {
		return 0
	}
	defer f.Close()
	owner := ownerProcess.FindStringSubmatch(readOwner(f))
	if owner == nil || !isHeldExclusively(f) {
		return 0
	}
	groups, _ := os.ReadFile(r.proc + "/" + owner[1] + "/cgroup") // the owner may be on another machine
	if !strings.Contains(string(groups), "/pgrun-converge.service\n") {
		return 0
	}
	pid, _ := strconv.Atoi(owner[1])
	return pid
}

// awaitEnd waits for the run. A rescue first interrupts it, as ^C would: its present step finishes.
//
// Bounded: after wire.TimerTimeout, the lock's error names the run.
func (r timerRun) awaitEnd(ctx context.Context, isRescue bool) {
	ctx, cancel := context.WithTimeout(ctx, wire.TimerTimeout)
	defer cancel()
	if pid := r.findProcess(); pid > 0 && isRescue {
		_ = syscall.Kill(pid, syscall.SIGTERM) // it may have ended
	}
	for r.findProcess() > 0 {
		if modules.Pause(ctx, 100*time.Millisecond) != nil {
			return
		}
	}
}
