package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// Counts are numbers of hosts by group.
type Counts map[string]int

// Missing describes the groups that have fewer hosts than expected, or returns "" if none does.
func (c Counts) Missing(size func(group string) int) string {
	var short []string
	for _, group := range slices.Sorted(maps.Keys(c)) {
		if have := size(group); have < c[group] {
			short = append(short, fmt.Sprintf("%d of %d hosts in the group %s", have, c[group], group))
		}
	}
	if len(short) == 0 {
		return ""
	}
	return "the inventory has " + strings.Join(short, ", ")
}

// Missing describes the groups that have fewer hosts than cluster.expected, or returns "" if none does.
func Missing(v *runner.View) string {
	own, _ := runner.Published[Published](v.Host, Name)
	return own.Expected.Missing(v.Size)
}

func (r *Role) validateExpected(v *runner.View) {
	for _, group := range slices.Sorted(maps.Keys(r.Expected)) {
		if r.Expected[group] < 0 {
			v.Problem("expected."+group, "%d is not a valid number of hosts", r.Expected[group])
		}
	}
	if v.Host.Instance == "" {
		return
	}
	for _, group := range []string{"etcd", "postgres"} {
		if v.Host.In(group) && r.Expected[group] < 1 {
			v.Problem("expected", "EC2 may list only some hosts of the group %s, and those hosts would bootstrap a separate "+
				"cluster: set the number of hosts in each group, as in `expected: {etcd: 3, postgres: 3, balancers: 2}`", group)
		}
	}
}

// checkAction returns the "check" action. The action only compares the inventory with cluster.expected, and runs
// nothing on the hosts.
func (r *Role) checkAction() runner.Action {
	return runner.Action{
		Name:   "check",
		Wanted: func(*runner.View) bool { return len(r.Expected) > 0 },
		Needs: func(v *runner.View) {
			if missing := r.Expected.Missing(v.Size); missing != "" {
				v.Problem("expected", "%s. pgrun does not assume that an unlisted host was removed: "+
					"start the missing hosts and check their tags; if they are gone permanently, lower the expected number", missing)
			}
		},
		Unanimous: true,
		Do:        func(context.Context, *runner.Target) error { return nil },
	}
}

// Actions returns the check of cluster.expected.
func (r *Role) Actions() []runner.Action {
	return []runner.Action{r.checkAction()}
}
