package maintenance

import (
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

func TestOutageOfAReboot(t *testing.T) {
	for _, c := range []struct {
		tags           []string // one for each member; the first member is the leader
		host, required int
		outage         bool
	}{
		{[]string{""}, 0, 0, true},
		{[]string{"", ""}, 0, 0, false},
		{[]string{"", "nofailover"}, 0, 0, true},
		{[]string{"", "nofailover"}, 1, 0, false},
		{[]string{"", ""}, 1, 1, true},
		{[]string{"", "", ""}, 0, 1, false},
		{[]string{"", "", ""}, 0, 2, true},
		{[]string{"", "", "nosync"}, 1, 1, true},
		{[]string{"", "", "nosync"}, 2, 1, false},
	} {
		var cluster rest.Cluster
		var peers []runner.Peer
		for i, tag := range c.tags {
			name := string(rune('a' + i))
			cluster.Members = append(cluster.Members, rest.Member{Name: name, Role: "replica", Tags: map[string]any{tag: true}})
			peers = append(peers, runner.Peer{Name: name, Groups: []string{"postgres"}})
		}
		cluster.Members[0].Role = "leader"
		o := &runner.Observer{View: runner.Registry{}.View("", "main", peers[c.host], runner.NewPeers(peers), nil, nil)}
		var w Work
		w.StrictReplicas = c.required
		if why := w.explainOutage(o, cluster); (why != "") != c.outage {
			t.Errorf("%+v: %q", c, why)
		}
	}
}
