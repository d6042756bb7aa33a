package pgmonitor

import (
	"github.com/pgrun/pgrun/internal/guard/traits"
	"github.com/pgrun/pgrun/runner"
)

// Traits is for the engine, and no part of the library's API.
func (*Role) Traits() traits.Traits {
	return traits.Traits{SharedSecrets: []traits.SharedSecret{{
		Key: "password", Between: traits.WatchedAndMonitorHosts,
		Report: func(v *runner.View, monitor string) {
			v.Problem("password", "differs between %s and its monitor host %s, so no metrics would be collected: set a "+
				"single password in the group \"all\"", v.Cluster, monitor)
		},
	}}}
}
