package endpoints

import (
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/runner"
)

// Footprint returns the timer and its settings.
func Footprint() runner.Footprint { return footprint.Timer(unit, SettingsPath, PoolerPath) }
