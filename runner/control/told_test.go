package control

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

// The operator sees the run's progress: the play's number, its number of hosts, and which hosts have finished it.
func TestProgressEvents(t *testing.T) {
	l := newLab(t)
	l.rank = map[string]int{"db2": 1, "db1": 2}
	l.fail = map[string]error{"db3": fmt.Errorf("disk full")}
	_, problems := l.run(threeHosts, `
- {name: nobody, hosts: "all:!all", roles: [thing]}
- {name: agree, hosts: all, roles: [{role: thing, action: warn}, {role: thing, action: warn}]}
- {name: restart, hosts: all, roles: [{role: thing, action: restart}]}
- {name: apply, hosts: all, roles: [thing]}
- {name: again, hosts: all, roles: [thing]}
`, nil)
	var reported []string
	for _, e := range l.events {
		switch e.Event {
		case runner.EventPlay:
			reported = append(reported, fmt.Sprintf("%s %d/%d on %d:", e.Play, e.Number, e.Of, e.On))
			if e.OneByOne != (e.Play == "restart") {
				t.Errorf("%s: one by one %v", e.Play, e.OneByOne)
			}
		case runner.EventDone:
			reported[len(reported)-1] += " " + e.Host
		}
	}
	for i, play := range reported {
		if words := strings.Fields(play); !strings.HasPrefix(play, "restart") {
			slices.Sort(words[4:])
			reported[i] = strings.Join(words, " ")
		}
	}
	want := []string{"agree 1/4 on 3: db1 db2 db3", "restart 2/4 on 3: db2 db1", "apply 3/4 on 3: db1 db2", "again 4/4 on 2: db1 db2"}
	if problems != "" || !slices.Equal(reported, want) {
		t.Errorf("%s\ngot  %q\nwant %q", problems, reported, want)
	}
}
