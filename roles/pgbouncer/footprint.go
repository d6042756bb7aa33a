package pgbouncer

import (
	"context"
	"path"

	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/ldapwatch"
	"github.com/pgrun/pgrun/runner"
)

// Footprints implements runner.Occupant.
func (*Role) Footprints(ctx context.Context, o *runner.Observer, c runner.Claims) ([]runner.Footprint, error) {
	files, err := footprint.ListPrefixed(ctx, o, path.Dir(configPath), "process-")
	files = append(files, configPath, hbaPath, usersPath, clientCAPath, loginCertPath, loginKeyPath, siblingPath, seenPath)
	return []runner.Footprint{
		footprint.Service(runner.StageService, c.Units, files...), ldapwatch.OfPooler().Footprint(),
	}, err
}
