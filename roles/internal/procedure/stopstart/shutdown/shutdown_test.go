package shutdown

import (
	"cmp"
	"net/netip"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

func snapshotOf(leader string, db1, db2 rest.Node) rest.Snapshot {
	var c rest.Cluster
	if leader != "" {
		c.Members = []rest.Member{{Name: leader, Role: "leader"}}
	}
	return rest.Snapshot{
		Nodes: map[string]rest.Node{"db1": db1, "db2": db2}, Clusters: map[string]rest.Cluster{"db1": c, "db2": c},
	}
}

func TestOnlyTheLeaderThatHasPausedStops(t *testing.T) {
	primary, paused := rest.Node{State: "running", Role: "primary", Pause: true}, rest.Node{Pause: true}
	for want, snapshot := range map[string]rest.Snapshot{
		"": snapshotOf("db1", primary, paused),
		"db2 has become the leader in place of db1": snapshotOf("db2", paused, primary),
	} {
		if got := whyNotPaused(pauseState{Side: rest.Side{Pause: true}, Leader: "db1"}, snapshot); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestWhichSessionsAreClients(t *testing.T) {
	db := runner.Peer{Address: netip.MustParseAddr("10.0.0.1"), Groups: []string{"postgres", "poolers"}}
	lb := runner.Peer{Address: netip.MustParseAddr("10.0.0.2"), Claims: []runner.Claims{{Holds: true}}}
	v, outside := runner.NewView("orders", db, []runner.Peer{db, lb}, nil, nil), netip.MustParseAddr("10.0.0.9")
	for s, want := range map[session]bool{
		{User: "app", Address: outside}:                     true,
		{User: "app", Address: lb.Address}:                  false,
		{User: "app", Address: lb.Address, State: "active"}: true,
		{User: "app"}:                                                false,
		{User: "postgres", Application: "psql"}:                      true,
		{User: "postgres", Application: "Patroni heartbeat"}:         false,
		{User: "replicator", Address: db.Address, Type: "walsender"}: false,
		{User: "replicator", Address: outside, Type: "walsender"}:    true,
	} {
		s.State, s.Type = cmp.Or(s.State, "idle"), cmp.Or(s.Type, "client backend")
		if s.isClient(v) != want {
			t.Errorf("%+v is a client: %t", s, !want)
		}
	}
}
