package failover

import (
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/failover/rules"
)

func TestChooseRequested(t *testing.T) {
	a := rules.Replica{Name: "a", Position: rules.Position{Timeline: 1, LSN: 100}, CanLead: true}
	b := rules.Replica{Name: "b", Position: rules.Position{Timeline: 1, LSN: 101}, CanLead: true}
	for name, c := range map[string]struct {
		sync       string
		replicas   []rules.Replica
		to, want   string
		isProvable bool
	}{
		"the best voter":          {twoVoters, []rules.Replica{a, b}, "", "b", true},
		"the voter that is named": {twoVoters, []rules.Replica{a, b}, "a", "a", true},
		"a voter before the best": {voterA, []rules.Replica{a, b}, "", "a", true},
		"one that is no voter":    {voterA, []rules.Replica{a, b}, "b", "b", false},
		"too few voters run":      {twoVoters, []rules.Replica{a}, "", "a", false},
		"asynchronous commits":    {"", []rules.Replica{a, b}, "", "b", false},
		"one that does not run":   {twoVoters, []rules.Replica{a}, "b", "", false},
		"one that cannot lead":    {twoVoters, []rules.Replica{a, {Name: "b"}}, "b", "", false},
	} {
		got, isProvable := chooseRequested(rules.State{Sync: parseSync([]byte(c.sync))}, c.replicas, c.to)
		if got != c.want || isProvable != c.isProvable {
			t.Errorf("%s: got %q, %t; want %q, %t", name, got, isProvable, c.want, c.isProvable)
		}
	}
}
