package control

import (
	"fmt"
	"testing"
)

// A host installs the packages of the roles that the run applies to it. Roles that are used only for an action, or that
// tags exclude, do not count.
func TestSetupListsAppliedRoles(t *testing.T) {
	const play = `
- {hosts: db1, roles: [cluster, {role: thing, tags: [some]}]}
- {hosts: all, roles: [{role: thing, action: agree}]}
`
	for skipped, want := range map[string]string{"": "[cluster thing] []", "some": "[cluster] []"} {
		plan, err := newLab(t).prepare(threeHosts, play, func(o *Options) {
			if skipped != "" {
				o.SkipTags = []string{skipped}
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(plan.setups["db1"].Applies, plan.setups["db2"].Applies); got != want {
			t.Errorf("without %q: %s, want %s", skipped, got, want)
		}
	}
}
