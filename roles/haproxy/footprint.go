package haproxy

import (
	"context"

	"github.com/pgrun/pgrun/roles/internal/endpoints"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/runner"
)

// Footprints implements runner.Occupant.
func (*Role) Footprints(_ context.Context, _ *runner.Observer, c runner.Claims) ([]runner.Footprint, error) {
	return []runner.Footprint{
		footprint.Service(runner.StageService, c.Units, configPath, saveState), endpoints.Footprint(),
		endpoints.ImportFootprint(),
	}, nil
}
