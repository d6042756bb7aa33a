package rest_test

import (
	"testing"

	"github.com/pgrun/pgrun/roles/patroni/rest"
)

func TestStaleLagIsRefreshed(t *testing.T) {
	const segment = 16 << 20
	members := []rest.Member{
		{Name: "db1", Role: "leader"},
		{Name: "caught up", Lag: segment}, {Name: "behind", Lag: segment}, {Name: "silent", Lag: segment},
	}
	rest.Snapshot{
		Clusters: map[string]rest.Cluster{"db1": {Members: members}},
		Nodes: map[string]rest.Node{
			"db1":       {WAL: rest.Positions{Location: 3 * segment}},
			"caught up": {WAL: rest.Positions{Received: 3 * segment, Replayed: 2 * segment}},
			"behind":    {WAL: rest.Positions{Received: segment}},
		},
	}.FreshenLags()
	for i, want := range []rest.Lag{0, 0, segment, segment} {
		if members[i].Lag != want {
			t.Errorf("%s has a lag %s", members[i].Name, members[i].Lag)
		}
	}
}
