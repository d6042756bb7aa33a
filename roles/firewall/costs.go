package firewall

import (
	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/runner/costrule"
)

// CostRules declares to the engine what a change of each key costs.
func (*Role) CostRules() []costrule.Rule {
	return []costrule.Rule{
		cost.Clients("firewall.enabled", cost.IsEnabled,
			"refuses new connections, except to SSH, the cluster's services and firewall.allow"),
		cost.Clients("firewall.allow", cost.HasLostEntry, "refuses new connections that only a former entry admitted"),
		cost.Clients("firewall.ssh_networks", isSSHRestricted, "refuses SSH from the addresses that are not listed"),
	}
}

// isSSHRestricted allows for the empty list, which admits every address.
func isSSHRestricted(before, after string) bool {
	return !cost.Becomes("", "[]")(before, after) &&
		(cost.Leaves("", "[]")(before, after) || cost.HasLostAddresses(before, after))
}
