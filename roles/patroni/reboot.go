package patroni

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/roles/internal/status/reconnection"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// Evacuation switches over before the leader's host reboots.
func (r *Role) Evacuation() runner.Evacuation {
	return r.maintenanceWork().Evacuation()
}

// refuseUnfit is the action consult.Fitness. It leaves replay out, since a handover waits for that.
func refuseUnfit(ctx context.Context, t *runner.Target) error {
	node, err := rest.Of(t.Host).Node(ctx, t)
	if !node.Up() || node.HoldsLock() {
		return err
	}
	state, hangs, err := readServer(ctx, t.Observer, false)
	rejected := reconnection.CheckCertificateFile(ctx, t.Observer)
	for _, f := range slices.Concat(hangs, rejected, state.overrideFindings(t.View, false)) {
		if f.Stops&runner.Failover != 0 {
			return runner.Refuse("%s", f.Text)
		}
	}
	return err
}
