package rest_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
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

func TestStaleLagBehindALeaderInRecovery(t *testing.T) {
	const segment = 16 << 20
	for _, c := range []struct {
		name, role string
		leader     rest.Positions
		want       rest.Lag
	}{
		{"caught up", "standby_leader", rest.Positions{Received: segment, Replayed: segment}, 0},
		{"behind the stream", "standby_leader", rest.Positions{Received: 2 * segment, Replayed: segment}, segment},
		{"behind the archive", "standby_leader", rest.Positions{Received: segment, Replayed: 2 * segment}, segment},
		{"stopped leader", "standby_leader", rest.Positions{}, 2 * segment},
		{"crashed primary", "replica", rest.Positions{Received: segment, Replayed: segment}, 2 * segment},
	} {
		members := []rest.Member{{Name: "db1", Role: "standby_leader"}, {Name: "db2", Lag: 2 * segment}}
		rest.Snapshot{
			Clusters: map[string]rest.Cluster{"db1": {Members: members}},
			Nodes: map[string]rest.Node{
				"db1": {Role: c.role, WAL: c.leader},
				"db2": {WAL: rest.Positions{Received: segment, Replayed: segment}},
			},
		}.FreshenLags()
		if members[1].Lag != c.want {
			t.Errorf("%s: a lag %s, want one %s", c.name, members[1].Lag, c.want)
		}
	}
}

func TestSnapshotHasNoStaleLag(t *testing.T) {
	h := fake.New()
	var peers []runner.Peer
	for i, node := range []string{`{"xlog":{"location":900}}`, `{"xlog":{"received_location":800}}`} {
		url := fmt.Sprintf("http://10.0.0.%d:8008", i+1)
		h.Serve("GET", url+"/patroni", 200, node)
		h.Serve("GET", url+"/cluster", 200, `{"members":[{"name":"db1","role":"leader"},{"name":"db2","lag":700}]}`)
		peers = append(peers, memberAt(t, fmt.Sprintf("db%d", i+1), url))
	}
	if replica, _ := rest.TakeSnapshot(t.Context(), h, peers).Clusters["db1"].Member("db2"); replica.Lag != 100 {
		t.Errorf("a lag %s, want one of 100 bytes", replica.Lag)
	}
}

func memberAt(t *testing.T, name, url string) runner.Peer {
	t.Helper()
	address, err := runner.ParseAddress(url)
	if err != nil {
		t.Fatal(err)
	}
	published, err := json.Marshal(rest.Published{REST: address})
	if err != nil {
		t.Fatal(err)
	}
	return runner.Peer{Name: name, Told: map[string]json.RawMessage{"patroni": published}}
}
