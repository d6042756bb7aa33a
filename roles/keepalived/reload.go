package keepalived

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/roles/internal/virtual"
)

// queryReload waits until the VRRP process has begun its reload, and the parent has then reported to systemd that it is
// ready. keepalived rejects a configuration by exiting.
func queryReload(ctx context.Context, h modules.Host, a reload.Attempt) reload.Result {
	if i := slices.IndexFunc(a.Log, isPermanentError); i >= 0 {
		return reload.Reject(quoteCause(append(journald.ReadTagged(ctx, h, "Keepalived_vrrp", a.Since), a.Log[i]))...)
	}
	unit, err := h.Unit(ctx, virtual.Keepalived().Unit)
	hasBegun := a.IsStart || slices.Contains(a.Log, "Reloading")
	return reload.AcceptIf(err == nil && hasBegun && unit.ActiveState == "active")
}

func isPermanentError(line string) bool { return reload.Log{line}.Has("exited with permanent error") }

// quoteCause returns the last messages before an exit. keepalived marks none of them as an error.
func quoteCause(log reload.Log) (messages []string) {
	for _, line := range log {
		if !(reload.Log{line}).Has("Reload", "Stopped", "CPU usage", "onfiguration file") {
			messages = append(messages, journald.Clean(line))
		}
	}
	return messages[max(0, len(messages)-4):]
}
