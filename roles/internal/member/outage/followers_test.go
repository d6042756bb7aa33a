package outage

import (
	"context"
	"fmt"
	"net/netip"
	"testing"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

func TestAMemberThatNobodyCouldFollowIsNoCandidate(t *testing.T) {
	var peers []runner.Peer
	var c rest.Cluster
	for i := 1; i <= 3; i++ {
		name, address := fmt.Sprint("db", i), netip.AddrFrom4([4]byte{10, 0, 0, byte(i)})
		peers = append(peers, runner.Peer{Name: name, Address: address, Groups: []string{"postgres"}})
		c.Members = append(c.Members, rest.Member{Name: name, State: "streaming", Port: 5432})
	}
	h := fake.New()
	h.Serve("GET", "tcp://10.0.0.2:5432", 0, "")
	o := &runner.Observer{View: runner.NewView("orders", peers[0], peers, nil, nil), Reader: h}
	for seenByDB2, want := range map[string]string{
		queries.Reachable: "map[]", "no": "map[db3:[any other member (port 5432 does not respond)]]",
	} {
		o.Controller = consult.Fake(func(context.Context, consult.Request) ([]queries.Listing, error) {
			return []queries.Listing{{Host: "db2", Value: map[string]string{"db3": seenByDB2}}}, nil
		})
		unreachable := map[string][]string{}
		if err := addIsolated(t.Context(), o, c, unreachable); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(unreachable); got != want {
			t.Errorf("if db2 reports %q: %s", seenByDB2, got)
		}
	}
}
