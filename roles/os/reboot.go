package os

import (
	"time"

	"github.com/pgrun/pgrun/roles/internal/updates"
	"github.com/pgrun/pgrun/runner"
)

// Actions returns a check for rolling-upgrade.yml.
func (*Role) Actions() []runner.Action {
	return []runner.Action{{
		Name: "download", Wanted: func(v *runner.View) bool { return v.Host.In("postgres") }, Do: updates.CheckDependencies,
	}}
}

func (r *Role) validateRebootTimeout(v *runner.View) {
	if r.RebootTimeout < 10*time.Second || r.RebootTimeout > time.Hour {
		v.Problem("reboot_timeout", "%s is out of range: use a value from 10s to 1h", r.RebootTimeout)
	}
}
