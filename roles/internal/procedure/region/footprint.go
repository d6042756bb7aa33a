package region

import (
	"github.com/pgrun/pgrun/roles/internal/procedure/stopstart"
	"github.com/pgrun/pgrun/runner"
)

// Footprint returns what fencing has on a member.
func Footprint() runner.Footprint { return stopstart.Timer(fenceUnit, fencingPath, markPath) }
