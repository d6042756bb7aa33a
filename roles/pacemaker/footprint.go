package pacemaker

import (
	"context"

	"github.com/pgrun/pgrun/roles/internal/procedure/stopstart"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

// Footprints implements runner.Occupant.
func (*Role) Footprints(ctx context.Context, o *runner.Observer, c runner.Claims) ([]runner.Footprint, error) {
	mover := virtual.Pacemaker()
	files, err := stopstart.ListPrefixed(ctx, o, "/var/lib/pacemaker/cib", "cib")
	files = append(files, configPath, keyPath, mover.Config, mover.Check)
	return []runner.Footprint{stopstart.Service(runner.StageService, c.Units, files...)}, err
}
