package history

import (
	"context"
	"slices"
	"strconv"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

var oomKillLine = regexp.MustCompile(`(?m)^oom_kill (\d+)$`)

// AttributeKills marks the newest crashes by SIGKILL, as many as the cgroup counts kills by the OOM killer. A container
// cannot read the kernel's log. The counter has no times, so the cause is only presumed.
func (list Crashes) AttributeKills(ctx context.Context, r modules.Reader) {
	if !slices.ContainsFunc(list, Crash.IsKilled) {
		return
	}
	kills := countOOMKills(ctx, r)
	for i, c := range slices.Backward(list) {
		if !c.IsKilled() {
			continue
		}
		if kills--; kills >= 0 && c.Cause != OutOfMemory {
			list[i].Cause, list[i].IsPresumed = OutOfMemory, true
		}
	}
}

// countOOMKills reads the counter of Patroni's unit, or else the container's, with cgroup v2 or v1.
func countOOMKills(ctx context.Context, r modules.Reader) int {
	const unit = "system.slice/" + patroniUnit
	for _, file := range []string{
		unit + "/memory.events", "memory/" + unit + "/memory.oom_control", "memory.events", "memory/memory.oom_control",
	} {
		text, _ := r.ReadFile(ctx, "/sys/fs/cgroup/"+file, 0) // most of them do not exist
		if found := oomKillLine.FindSubmatch(text); found != nil {
			kills, _ := strconv.Atoi(string(found[1]))
			return kills
		}
	}
	return 0
}
