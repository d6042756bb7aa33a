package keepalived

import (
	"context"

	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

// Footprints implements runner.Occupant.
func (*Role) Footprints(_ context.Context, _ *runner.Observer, c runner.Claims) ([]runner.Footprint, error) {
	mover := virtual.Keepalived()
	return []runner.Footprint{footprint.Service(runner.StageService, c.Units, mover.Config, mover.Check)}, nil
}
