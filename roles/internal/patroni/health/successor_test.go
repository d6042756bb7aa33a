package health

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
)

func TestSuccessor(t *testing.T) {
	newer := func(n rest.Node) bool { return n.ServerVersion > 170011 }
	due := func(n *rest.Node) { n.PendingRestart = true }
	tag := func(name string, value any) func(*rest.Member) {
		return func(m *rest.Member) { m.Tags = map[string]any{name: value} }
	}
	role := func(role string) func(*rest.Member) { return func(m *rest.Member) { m.Role = role } }
	quorum := func() scene {
		return healthyScene().withMember("db2", role("quorum_standby")).withMember("db3", role("quorum_standby"))
	}
	for _, c := range []struct {
		name, want string
		v          scene
		successor  Successor
	}{
		{"the first of equals", "db2", healthyScene(), Successor{}},
		{"a lag that the gates allow is none", "db2", healthyScene().withMember("db2",
			func(m *rest.Member) { m.Lag = maxLag }), Successor{}},
		{"a long lag", "db3", healthyScene().withMember("db2", func(m *rest.Member) { m.Lag = 2 * maxLag }), Successor{}},
		{"synchronous first", "db3", healthyScene().withMember("db3", role("sync_standby")), Successor{}},
		{"synchronous, though a restart is due", "db3", healthyScene().withMember("db3", role("sync_standby")).withNode("db3",
			due), Successor{}},
		{"any of a quorum", "db2 or db3", quorum(), Successor{}},
		{"any of a quorum but one with a restart due", "db3", quorum().withNode("db2", due), Successor{}},
		{"any of a quorum but one that Patroni could take and pgrun would not", "db3",
			quorum().withNode("db3", func(n *rest.Node) { n.ServerVersion = 170012 }), Successor{Suitable: newer}},
		{"nofailover", "db3", healthyScene().withMember("db2", tag("nofailover", true)), Successor{}},
		{"priority", "db3", healthyScene().withMember("db3", tag("failover_priority", float64(2))), Successor{}},
		{"not streaming", "db3", healthyScene().withMember("db2", func(m *rest.Member) { m.State = "starting" }),
			Successor{}},
		{"one without a restart due", "db3", healthyScene().withNode("db2", due), Successor{}},
		{"one that had its restart a moment ago", "db2", healthyScene().withMember("db2",
			func(m *rest.Member) { m.PendingRestart = true }), Successor{}},
		{"before priority", "db3", healthyScene().withNode("db2", due).withMember("db2",
			tag("failover_priority", float64(9))), Successor{}},
		{"all have one due", "db2", healthyScene().withNode("db2", due).withNode("db3", due), Successor{}},
		{"those that will have had their turn", "db2", healthyScene().withNode("db2", due),
			Successor{Due: func(name string) bool { return name == "db3" }}},
		{"upgraded", "db3", healthyScene().withNode("db3", func(n *rest.Node) { n.ServerVersion = 170012 }),
			Successor{Suitable: newer}},
		{"none upgraded", "db2 does not run the new version; db3 does not", healthyScene(), Successor{Suitable: newer}},
		{"named", "db3", healthyScene(), Successor{Named: "db3"}},
		{"one is unfit", "db3", healthyScene(), Successor{Unfit: map[string]string{"db2": "it hangs"}}},
		{"named, unfit", "db2 cannot take over: it has a fault: it hangs", healthyScene(),
			Successor{Named: "db2", Unfit: map[string]string{"db2": "it hangs"}}},
		{"named, lags, and is waited for", "db3", healthyScene().withMember("db3",
			func(m *rest.Member) { m.Lag = 2 * maxLag }), Successor{Named: "db3"}},
		{"named, nofailover", "it is tagged nofailover", healthyScene().withMember("db3", tag("nofailover", true)),
			Successor{Named: "db3"}},
		{"named, not streaming", "it is stopped and does not stream", healthyScene().withMember("db3",
			func(m *rest.Member) { m.State = "stopped" }), Successor{Named: "db3"}},
		{"named, not synchronous", "commits wait for db2", healthyScene().withMember("db2", role("sync_standby")),
			Successor{Named: "db3"}},
		{"named, one of a quorum", "db3", quorum(), Successor{Named: "db3"}},
		{"named, due", "db3 has a restart due", healthyScene().withNode("db3", due), Successor{Named: "db3"}},
		{"named, all due", "db3", healthyScene().withNode("db2", due).withNode("db3", due), Successor{Named: "db3"}},
		{"named, unknown", "db4 cannot take over: it is not a member", healthyScene(), Successor{Named: "db4"}},
	} {
		names, err := c.successor.Choose(c.v.Clusters["db1"], c.v.Snapshot)
		got := strings.Join(names, " or ")
		if err != nil {
			got = err.Error()
		}
		if got != c.want && (err == nil || !strings.Contains(got, c.want)) {
			t.Errorf("%s: %q; want %q", c.name, got, c.want)
		}
	}
}

// Patroni adds a replica to the quorum some time after its restart, and never adds a cascading one.
func TestOutOfQuorum(t *testing.T) {
	role := func(role string) func(*rest.Member) { return func(m *rest.Member) { m.Role = role } }
	sends := func(names ...string) func(*rest.Node) {
		return func(n *rest.Node) {
			n.Senders = nil
			for _, name := range names {
				n.Senders = append(n.Senders, rest.Sender{Name: name, State: "streaming"})
			}
		}
	}
	for _, c := range []struct {
		name, want string
		v          scene
	}{
		{"no quorum", "", healthyScene()},
		{"restarted", "db3", healthyScene().withMember("db2", role("quorum_standby"))},
		{"streams from a replica", "", healthyScene().withMember("db2", role("quorum_standby")).withNode("db1",
			sends("db2"))},
		{"nosync", "", healthyScene().withMember("db2", role("quorum_standby")).withMember("db3",
			func(m *rest.Member) { m.Tags = map[string]any{"nosync": true} })},
		{"all are in it", "", healthyScene().withMember("db2", role("quorum_standby")).withMember("db3",
			role("quorum_standby"))},
	} {
		if got := strings.Join(Successor{}.OutOfQuorum(c.v.Clusters["db1"], c.v.Snapshot), " "); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
