package endpoints

import (
	"github.com/pgrun/pgrun/roles/internal/procedure/stopstart"
	"github.com/pgrun/pgrun/runner"
)

// Footprint returns the timer and its settings.
func Footprint() runner.Footprint { return stopstart.Timer(unit, SettingsPath, PoolerPath) }
