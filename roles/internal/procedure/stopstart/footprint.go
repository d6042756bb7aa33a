package stopstart

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/runner"
)

func removeRecord(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, modules.File{Path: downtime.RecordPath(t.Cluster), Absent: true, IsMarker: true})
}
