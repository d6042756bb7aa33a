package revision

import (
	"slices"
	"strings"
)

// ListHosts returns the hosts that are or have been in a group of the cluster, sorted.
func (r Record) ListHosts() []string {
	var hosts []string
	add := func(key, list string) {
		if sectionOf(key) == "groups" && list != "" {
			hosts = append(hosts, strings.Split(strings.Trim(list, "[]"), ", ")...)
		}
	}
	for key, value := range r.State.Values {
		add(key, value.Text)
	}
	for _, revision := range r.Log {
		for _, change := range revision.Changes {
			add(change.Key, change.Old)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}
