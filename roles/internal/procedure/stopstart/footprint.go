package stopstart

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/runner"
)

// findFootprints returns the footprints that pgrun has set up on the host.
func findFootprints(ctx context.Context, o *runner.Observer) (own []runner.Footprint, _ error) {
	all, err := o.Footprints(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range all {
		if f.Proof != "" {
			proof, err := modules.Lookup(ctx, o, f.Proof)
			if err != nil {
				return nil, err
			}
			if proof == nil {
				continue
			}
		}
		own = append(own, f)
	}
	return own, nil
}

func removeRecord(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, modules.File{Path: downtime.RecordPath(t.Cluster), Absent: true, IsMarker: true})
}
