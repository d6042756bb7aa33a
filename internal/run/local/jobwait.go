//go:build linux

package local

import (
	"context"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
)

// awaitJob waits for a job to finish and returns systemd's result string.
func (h *Host) awaitJob(ctx context.Context, conn *dbus.Conn, unit, verb string, done <-chan string) (string, error) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case result := <-done:
			return result, nil
		case <-ctx.Done():
			return "", context.Cause(ctx)
		case <-tick.C:
			// If systemd re-executes itself after a package upgrade, the job continues but its completion is never reported.
			if !conn.Connected() {
				if result := h.inferJobResult(ctx, unit, verb); result != "" {
					return result, nil
				}
			}
		}
	}
}

// inferJobResult derives the result of a job from the state of its unit. It returns "" if the result is not known yet.
func (h *Host) inferJobResult(ctx context.Context, unit, verb string) string {
	conn, err := h.bus.open()
	if err != nil {
		return ""
	}
	job, err := conn.GetUnitPropertyContext(ctx, unit, "Job")
	if err != nil {
		return ""
	}
	if pair, ok := job.Value.Value().([]any); !ok || len(pair) != 2 || pair[0] != uint32(0) {
		return "" // it still has a job
	}
	now, err := h.Unit(ctx, unit)
	if err != nil {
		return ""
	}
	up := now.ActiveState == "active" || now.ActiveState == "reloading"
	if up == (verb != "stop") {
		return "done"
	}
	return "failed"
}
