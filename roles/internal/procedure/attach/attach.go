// Package attach gives the roles the actions of the procedures. Playbooks, events and the procedure state name an
// action by its role, but no role knows a procedure: the registry joins the two with runner.Entry.Extend.
package attach

import (
	"slices"
	"time"

	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/procedure/reboot"
	"github.com/pgrun/pgrun/roles/internal/procedure/removenode"
	"github.com/pgrun/pgrun/roles/internal/procedure/stopstart"
	"github.com/pgrun/pgrun/roles/os"
	"github.com/pgrun/pgrun/runner"
)

// Cluster attaches stop.yml, start.yml, destroy.yml and the steps of remove-node.yml that cover all roles of a host.
func Cluster(section runner.Role) runner.Role { return clusterRole{section.(*cluster.Role)} }

type clusterRole struct{ *cluster.Role }

func (clusterRole) Procedures() []runner.Procedure { return stopstart.Procedures() }

func (r clusterRole) Actions() []runner.Action {
	return slices.Concat(r.Role.Actions(), stopstart.Actions(), removenode.HostActions())
}

// OS attaches reboot.yml and system-upgrade.yml.
func OS(section runner.Role) runner.Role { return osRole{section.(*os.Role)} }

type osRole struct{ *os.Role }

func (r osRole) Actions() []runner.Action {
	return append(reboot.Work{Timeout: r.RebootTimeout}.Actions(), r.Role.Actions()...)
}

// CanReboot reports whether an action may reboot the host.
func (osRole) CanReboot(action string) bool {
	return action == reboot.ActionReboot || action == reboot.ActionUpdate
}

// MaxDowntime returns how long a reboot may take.
func (r osRole) MaxDowntime() time.Duration { return r.RebootTimeout }
