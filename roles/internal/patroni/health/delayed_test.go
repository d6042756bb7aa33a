package health

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
)

func TestDelayedReplicaOnlyHasToRun(t *testing.T) {
	s := healthyScene().withMember("db3", func(m *rest.Member) { m.State, m.Timeline, m.Lag = "running", 2, 1<<30 }).
		withNode("db1", func(n *rest.Node) { n.Senders = n.Senders[:1] })
	g := Gate{Members: []string{"db1", "db2", "db3"}}
	if got := g.Refusals(s.Snapshot); len(got) != 1 {
		t.Errorf("without a delay: %q", got)
	}
	g.Delayed = []string{"db3"}
	if got := g.Refusals(s.Snapshot); len(got) != 0 {
		t.Errorf("with a delay: %q", got)
	}
	s.withNode("db3", func(n *rest.Node) { n.State = "stopped" })
	if got := strings.Join(g.Refusals(s.Snapshot), "; "); !strings.Contains(got, "of db3 accepts no connections") {
		t.Errorf("when it is down: %q", got)
	}
}

func TestLeaderThatIsToBeDelayedMayHandOver(t *testing.T) {
	g := Gate{
		Members: []string{"db1", "db2", "db3"}, Delayed: []string{"db1"},
		Tags: map[string]map[string]any{"db1": {"nofailover": true}},
	}
	if got := g.Refusals(healthyScene().Snapshot); len(got) != 0 {
		t.Errorf("got %q", got)
	}
}

func TestDelayedReplicaWithoutItsTagsDoesNotTakeOver(t *testing.T) {
	s := healthyScene()
	got, err := Successor{Delayed: []string{"db2"}}.Choose(s.Clusters["db1"], s.Snapshot)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(got, []string{"db3"}) {
		t.Errorf("got %q", got)
	}
}
