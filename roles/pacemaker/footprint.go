package pacemaker

import (
	"context"

	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

// Footprints implements runner.Occupant.
func (*Role) Footprints(ctx context.Context, o *runner.Observer, c runner.Claims) ([]runner.Footprint, error) {
	mover := virtual.Pacemaker()
	files, err := footprint.ListPrefixed(ctx, o, "/var/lib/pacemaker/cib", "cib")
	files = append(files, configPath, keyPath, mover.Config, mover.Check)
	return []runner.Footprint{footprint.Service(runner.StageService, c.Units, files...)}, err
}
