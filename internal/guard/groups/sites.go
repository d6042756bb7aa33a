package groups

import (
	"slices"

	"github.com/pgrun/pgrun/runner"
)

// Sites returns the sorted names of the sites that have at least one host in group. If group is "", all hosts count.
// Callers share the result, and must not change it.
func Sites(v *runner.View, group string) []string {
	type sites string
	return runner.PerCluster(v, sites(group), func() []string {
		var names []string
		for p := range v.Each(group) {
			if p.Site != "" {
				names = append(names, p.Site)
			}
		}
		slices.Sort(names)
		return slices.Compact(names)
	})
}
