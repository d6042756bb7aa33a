package patroni

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/status/reconnection"
	"github.com/pgrun/pgrun/runner"
)

// refuseUnfit is the action consult.Fitness. Of replay it reports only a hang, since a handover waits for a lag.
func refuseUnfit(ctx context.Context, t *runner.Target) error {
	node, err := rest.Of(t.Host).Node(ctx, t)
	if !node.Up() || node.HoldsLock() {
		return err
	}
	state, hangs, err := readServer(ctx, t.Observer, false)
	if err == nil && !state.Paused && len(hangs) == 0 {
		hangs, err = state.Replay.findStall(ctx, t.Observer, replayState.suspectHang)
	}
	rejected := reconnection.CheckCertificateFile(ctx, t.Observer)
	for _, f := range slices.Concat(hangs, rejected, state.overrideFindings(t.View, false)) {
		if f.Stops&runner.Failover != 0 {
			return f.Refuse()
		}
	}
	return err
}
