package patroni

import (
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// longestName is what PostgreSQL keeps of an application_name and of a slot's name.
const longestName = 63

// slotOf returns the name that Patroni gives a member's replication slot.
func slotOf(member string) string {
	name := strings.ReplaceAll(strings.ReplaceAll(strings.ToLower(member), "-", "_"), ".", "_")
	return name[:min(len(name), longestName)]
}

// validateName checks the host's name as PostgreSQL and Patroni will use it. A single member never streams.
func validateName(v *runner.View) {
	members := v.Size("postgres")
	if members < 2 {
		return
	}
	const advice = "; give the host another name in the inventory, and its DNS name or address as ansible_host"
	if len(v.Host.Name) > longestName {
		v.Problem("", "the name %s has %d characters, and PostgreSQL cuts a replica's application_name at %d, "+
			"so Patroni would never see it stream"+advice, v.Host.Name, len(v.Host.Name), longestName)
		return
	}
	report := v.Problem
	if members == 2 { // only one of them streams at a time
		report = v.Warning
	}
	slot := slotOf(v.Host.Name)
	if first := slotOwners(v)[slot]; first != v.Host.Name { // the later of two reports it
		report("", "%s and %s would share the replication slot %s, from which only one replica can stream"+advice,
			first, v.Host.Name, slot)
	}
}

// slotOwners returns, by slot, the first member whose name gives it.
func slotOwners(v *runner.View) map[string]string {
	type owners struct{}
	return runner.PerCluster(v, owners{}, func() map[string]string {
		first := map[string]string{}
		for p := range v.Each("postgres") {
			if slot := slotOf(p.Name); first[slot] == "" {
				first[slot] = p.Name
			}
		}
		return first
	})
}
