package cluster

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/procedure/stopstart"
	"github.com/pgrun/pgrun/runner"
)

// Procedures implements runner.Conductor.
func (*Role) Procedures() []runner.Procedure { return stopstart.Procedures() }

// Downtime implements runner.DowntimeKeeper.
func (*Role) Downtime(ctx context.Context, r modules.Reader, name string) *runner.Downtime {
	return stopstart.FindDowntime(ctx, r, name)
}

// Footprints returns the files of procedures, and the units with which an instance would build the cluster again.
func (*Role) Footprints(ctx context.Context, o *runner.Observer, _ runner.Claims) ([]runner.Footprint, error) {
	if o.Host.Guest() {
		return nil, nil
	}
	files, err := stopstart.ListPrefixed(ctx, o, stopstart.StateDir, o.Cluster+".")
	return []runner.Footprint{{
		Stage: runner.StageSchedule, Units: []string{"pgrun-build.service", "pgrun-converge.timer"},
		Files: append(files, "/run/pgrun/converged", "/run/pgrun/converged.failed"),
	}}, err
}
