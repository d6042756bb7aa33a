package commands

import (
	"slices"
	"strings"
)

// The facts that Ansible gathers on Linux and setup does not. A test compares the facts of both programs.
const (
	lackingFacts = "devices device_links fibre_channel_wwn form_factor gather_subset locally_reachable_ips lvm " +
		"module_setup selinux_python_present system_capabilities system_capabilities_enforced playbook_python"
	lackingKeys = "date_time.tz_dst python.has_sslcontext python.type python.version_info python.version.releaselevel " +
		"python.version.serial selinux.config_mode selinux.policyversion selinux.type"
	// The keys of network interfaces, bridges and bonds, whose facts may have any name.
	lackingInterfaceKeys = "all_slaves_active features hw_timestamp_filters lacp_rate miimon module pciid " +
		"perm_macaddress phc_index promisc slaves speed stp timestamping"
)

// FindLackingFact returns the part of a path, such as python.type, that is a fact only in Ansible, or "".
func FindLackingFact(path []string) string {
	for depth := range path {
		name := strings.Join(path[:depth+1], ".")
		if slices.Contains(strings.Fields(lackingFacts+" "+lackingKeys), name) || depth == 1 && isLackingInterfaceKey(path) {
			return name
		}
	}
	return ""
}

func isLackingInterfaceKey(path []string) bool {
	others := strings.Fields("cmdline env local packages proc_cmdline services systemd")
	return slices.Contains(strings.Fields(lackingInterfaceKeys), path[1]) && !slices.Contains(others, path[0]) &&
		!strings.HasPrefix(path[0], "getent_")
}
