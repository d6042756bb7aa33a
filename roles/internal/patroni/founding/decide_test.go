package founding

import (
	"slices"
	"testing"
)

func TestDecideBootstrap(t *testing.T) {
	const id = "7400000000000000001"
	none, data := announcement{noData, 7}, announcement{id, 7}
	hosts := func(db2, db3 announcement) map[string]announcement {
		all := map[string]announcement{"db9": data} // no longer in the inventory
		for name, a := range map[string]announcement{"db2": db2, "db3": db3} {
			if a.data != "" {
				all[name] = a
			}
		}
		return all
	}
	for _, c := range []struct {
		name  string
		e     evidence
		want  decision
		hosts []string
	}{
		{"all hold none", evidence{announced: hosts(none, none)}, mayBootstrap, nil},
		{"all hold none at the last moment", evidence{announced: hosts(none, none), timedOut: true}, mayBootstrap, nil},
		{"nobody has announced anything", evidence{}, mustWait, []string{"db2", "db3"}},
		{"one is missing", evidence{announced: hosts(none, announcement{})}, mustWait, []string{"db3"}},
		{"one is missing when patience ends", evidence{announced: hosts(none, announcement{}), timedOut: true}, unanswered,
			[]string{"db3"}},
		{"the missing one is left out", evidence{announced: hosts(none, announcement{}), without: []string{"db3"}},
			mayBootstrap, nil},
		{"another is left out", evidence{announced: hosts(none, announcement{}), without: []string{"db2"}}, mustWait, []string{"db3"}},
		{"one holds data", evidence{announced: hosts(none, data)}, dataElsewhere, []string{"db3"}},
		{"one holds data, one is missing", evidence{announced: hosts(announcement{}, data)}, dataElsewhere, []string{"db3"}},
		{"one that is left out holds data", evidence{announced: hosts(none, data), without: []string{"db3"}}, dataElsewhere, []string{"db3"}},
		{"an old announcement of data", evidence{announced: hosts(none, data), since: 8}, mustWait, []string{"db3"}},
		{"an old announcement of data, of one left out", evidence{announced: hosts(none, data), since: 8, without: []string{"db3"}}, mustWait, []string{"db3"}},
		{"an old announcement that nobody corrected", evidence{announced: hosts(none, data), since: 8, settled: true}, dataElsewhere, []string{"db3"}},
		{"an old announcement when patience ends", evidence{announced: hosts(none, data), since: 8, timedOut: true},
			dataElsewhere, []string{"db3"}},
		{"not written by pgrun", evidence{announced: hosts(none, announcement{"?", 7})}, dataElsewhere, []string{"db3"}},
	} {
		c.e.others = []string{"db2", "db3"}
		if got, hosts := c.e.decideBootstrap(); got != c.want || !slices.Equal(hosts, c.hosts) {
			t.Errorf("%s: %v %v, want %v %v", c.name, got, hosts, c.want, c.hosts)
		}
	}
}
