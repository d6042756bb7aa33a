package control

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

func TestRealRunOvertakesCheck(t *testing.T) {
	const plays = `
- {hosts: all, roles: [{role: thing, action: change}]}
- {hosts: db3, roles: [{role: thing, action: restart}]}
`
	for name, c := range map[string]struct {
		host  string
		fault error
	}{
		"on the busy host":        {host: "db3"},
		"on a host without work":  {host: "db1"},
		"while a host is refused": {host: "db1", fault: runner.Refusing("there is no leader")},
	} {
		check, other := newLab(t), newLab(t)
		other.lock, check.rank["db3"], check.fail["db3"] = check.lock, 1, c.fault
		check.after = func(string) {
			summary, _ := other.run(threeHosts, "- {hosts: "+c.host+", roles: [{role: thing, action: change}]}", nil)
			if !summary.OK() || !summary.Changed() {
				t.Errorf("%s: the real run: %+v", name, summary)
			}
		}
		summary, _ := check.run(threeHosts, plays, func(o *Options) { o.Check = true })
		isExplained := slices.ContainsFunc(check.events, func(e runner.Event) bool {
			return e.Event == runner.EventWarning && strings.Contains(e.Why, "Disregard the changes")
		})
		if !maps.Equal(summary.Kinds, map[advice.Kind]bool{advice.KindLocked: true}) || summary.Changed() || !isExplained {
			t.Errorf("%s: the check: %+v, explained: %v", name, summary, isExplained)
		}
	}
}
