package cluster

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/runner"
)

// Downtime implements platform.DowntimeKeeper.
func (*Role) Downtime(ctx context.Context, r modules.Reader, name string) *runner.Downtime {
	return downtime.FindDowntime(ctx, r, name)
}

// Footprints returns the files of procedures, and the units with which an instance would build the cluster again.
func (*Role) Footprints(ctx context.Context, o *runner.Observer, _ runner.Claims) ([]runner.Footprint, error) {
	if o.Host.Guest() {
		return nil, nil
	}
	files, err := footprint.ListPrefixed(ctx, o, downtime.StateDir, o.Cluster+".")
	return []runner.Footprint{{
		Stage: runner.StageSchedule, Units: []string{"pgrun-build.service", "pgrun-converge.timer"},
		Files: append(files, "/run/pgrun/converged", "/run/pgrun/converged.failed"),
	}}, err
}
