package os

import (
	"time"

	"github.com/pgrun/pgrun/roles/internal/procedure/reboot"
	"github.com/pgrun/pgrun/roles/internal/procedure/reboot/updates"
	"github.com/pgrun/pgrun/runner"
)

// Actions returns the actions of reboot.yml and system-upgrade.yml, and a check for rolling-upgrade.yml.
func (r *Role) Actions() []runner.Action {
	return append(reboot.Work{Timeout: r.RebootTimeout}.Actions(), runner.Action{
		Name: "download", Wanted: func(v *runner.View) bool { return v.Host.In("postgres") }, Do: updates.CheckDependencies,
	})
}

// CanReboot reports whether an action may reboot the host.
func (*Role) CanReboot(action string) bool {
	return action == reboot.ActionReboot || action == reboot.ActionUpdate
}

// MaxDowntime returns how long a reboot may take.
func (r *Role) MaxDowntime() time.Duration { return r.RebootTimeout }

func (r *Role) validateRebootTimeout(v *runner.View) {
	if r.RebootTimeout < 10*time.Second || r.RebootTimeout > time.Hour {
		v.Problem("reboot_timeout", "%s is out of range: use a value from 10s to 1h", r.RebootTimeout)
	}
}
