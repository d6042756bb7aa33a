package runner_test

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestEachRelationHasItsOwnHosts(t *testing.T) {
	monitor := netip.MustParseAddr("10.0.0.9")
	guest := runner.Claims{Role: "pgbackrest", Guest: "b2", Packages: []string{"postgresql-16"}}
	owner := runner.NewView("a", runner.Peer{Name: "b1", Claims: []runner.Claims{{Role: "os"}, guest}}, nil, nil, nil)
	owner.Watch = runner.Watch{
		By: []netip.Addr{monitor}, Clusters: []runner.Watched{{Name: "c", Hosts: []runner.Peer{{Name: "c1"}}}},
	}
	for relation, want := range map[runner.Relation][]runner.Peer{
		runner.Watches:     {{Address: monitor}},
		runner.IsWatched:   {{Name: "c1"}},
		runner.IsGuest:     {{Name: "b2", GuestOf: "b1", Claims: []runner.Claims{guest}}},
		runner.OwnsMachine: nil,
	} {
		if got := owner.RelatedHosts(relation); !reflect.DeepEqual(got, want) {
			t.Errorf("relation %d: %+v, want %+v", relation, got, want)
		}
	}
	visitor := runner.NewView("b", runner.Peer{Name: "b2", GuestOf: "b1"}, nil, nil, nil)
	if owner.Machine() != "b1" || visitor.Machine() != "b1" || visitor.Related(runner.Watches) != nil {
		t.Errorf("machines %s and %s, watchers %v", owner.Machine(), visitor.Machine(), visitor.Related(runner.Watches))
	}
}
