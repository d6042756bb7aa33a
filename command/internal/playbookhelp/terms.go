package playbookhelp

import (
	"path/filepath"
	"slices"
	"strings"
)

// AdviseForTerm returns what to use for a command or playbook of Ansible, patronictl or autobase, or "".
func AdviseForTerm(name string) string {
	term := strings.ReplaceAll(strings.TrimSuffix(name, filepath.Ext(name)), "_", "-")
	for _, known := range []struct{ terms, advice string }{
		{"ping", "use `pgrun exec all -m ping` to test the login on every host"},
		{"failover promote", "switchover.yml makes another member the leader, and region-failover.yml promotes a " +
			"standby cluster"},
		{"pitr recover pitr-pgcluster", "restore.yml restores a cluster to a point in time"},
		{"deploy install apply reload edit-config deploy-pgcluster config-pgcluster", "site.yml applies the inventory"},
		{"add-node add-pgnode add-replica add-balancer", "add the host to the inventory, and run site.yml"},
		{"upgrade update update-pgcluster pg-upgrade", "use rolling-upgrade.yml for minor versions, major-upgrade.yml " +
			"for a major one, and system-upgrade.yml for the system"},
		{"remove remove-cluster", "remove-node.yml takes one host out, and destroy.yml removes a cluster"},
		{"list topology", "`pgrun status` shows the members"},
	} {
		if slices.Contains(strings.Fields(known.terms), term) {
			return known.advice
		}
	}
	return ""
}
